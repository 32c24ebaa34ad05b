"""Reads and responds to AdmissionReviews (`review`), and finds the images in their objects (`pods`)."""
