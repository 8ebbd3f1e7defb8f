"""The dashboard's buttons and its details panel: what they offer, and what they ask of a cluster."""
