"""Builds the static JupyterLite site, on which lessons run against a simulated cluster, and the course's outline."""
