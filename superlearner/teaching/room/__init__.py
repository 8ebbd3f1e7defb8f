"""The live view of a class on a hub: `reader` follows the files, `tally` counts, and `view` shows the result."""
