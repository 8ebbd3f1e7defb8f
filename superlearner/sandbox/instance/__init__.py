"""Code that runs on the node for one sandbox: it starts the host and forwards requests. Start with ``lifecycle``."""
