"""Snapshots and events as text and tables."""
