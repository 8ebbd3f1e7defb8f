"""Health rules: thresholds, scores, alerts, anomalies and bottlenecks, computed from samples."""
