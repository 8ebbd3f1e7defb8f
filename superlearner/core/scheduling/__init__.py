"""Where sandboxes may run: placement, rebalancing, leases and quorum."""
