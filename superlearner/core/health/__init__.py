"""Health rules: thresholds, scores, alerts, findings, anomalies and bottlenecks, computed from samples."""
