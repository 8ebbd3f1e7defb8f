"""The stage: the picture of a cluster, as plain data, as text and as a still image. Start with `layout.stage`."""
