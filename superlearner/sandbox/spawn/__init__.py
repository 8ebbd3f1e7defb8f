"""Creates, limits and kills the OS processes of sandboxes, through a fork server."""
