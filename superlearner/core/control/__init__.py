"""The cluster's state machine: events in, instructions out. ``machine`` is the entry point."""
