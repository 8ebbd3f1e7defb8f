"""Prepares the shared cluster for a lesson, and cleans up after it."""
