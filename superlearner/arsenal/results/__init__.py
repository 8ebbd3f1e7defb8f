"""Building blocks for the results of operations: rows, pagination and fan-out queries."""
