"""The bank test: durable accounts pay each other with stored calls, during crashes and maintenance.

Each payment carries a new token, which both accounts write into their books. Some deposits raise or hang, and an
operator skips, retries and discards them. Once ``wait_for_deliveries`` has returned, each payment must be done once,
listed as failed, or discarded; the money must add up; and nothing else may have been reported as lost.
"""
