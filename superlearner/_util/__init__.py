"""Small helpers with no knowledge of clusters: clocks, durations, immutable dataclasses, private paths."""
