"""Tables of inputs with exactly one fault. A changed field is signed again, so that only its own check can refuse it."""
