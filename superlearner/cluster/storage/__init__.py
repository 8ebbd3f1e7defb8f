"""What outlives a process: the state directory, and the replicas on a worker's own disk."""
