"""Exercises done in files: ``lessons starter`` and ``lessons grade``."""
