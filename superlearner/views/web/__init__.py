"""The dashboard as a web page, without a kernel."""
