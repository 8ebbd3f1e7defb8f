"""Builds the static JupyterLite site, on which lessons run against a simulated cluster."""
