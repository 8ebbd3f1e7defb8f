"""A snapshot of the whole cluster, and how events update it."""
