"""Loads what another version of Python has stored, with the code that its names refer to now. Start with `by_name`."""
