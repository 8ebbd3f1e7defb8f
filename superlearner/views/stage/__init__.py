"""The stage: nodes, sandboxes and process trees as plain data and as still SVG images."""
