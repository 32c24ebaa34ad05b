"""The operator and the commands say what the webhook will do (ADR 0110)."""
