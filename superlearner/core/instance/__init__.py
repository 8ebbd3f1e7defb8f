"""The rules of one instance: when to restart its host, from which checkpoint, and when to send a reply."""
