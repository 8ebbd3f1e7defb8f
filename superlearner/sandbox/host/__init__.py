"""Code that runs inside a sandbox's OS process. Start with ``main``."""
