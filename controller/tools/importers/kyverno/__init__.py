"""Kyverno's policies. `verify_images.py` translates a ClusterPolicy, and `image_validating.py` an ImageValidatingPolicy."""
