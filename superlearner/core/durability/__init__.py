"""Durability rules: checkpoint versions, pacing and retention, held replies, and request deduplication."""
