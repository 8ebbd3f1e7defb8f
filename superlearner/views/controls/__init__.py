"""The dashboard's buttons: which are enabled, their state, and what they do to a cluster."""
