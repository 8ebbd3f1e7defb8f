"""Exported progress: its rows, reading the files that students hand in, and the gradebook."""
