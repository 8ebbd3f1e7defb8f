"""Turns a `Recording` into the steps of a replay, as plain data."""
