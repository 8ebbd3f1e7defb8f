"""The bank test: durable accounts pay each other with stored calls, during crashes and maintenance.

Each payment carries a new token, which both accounts write into their books. Some deposits raise or hang, in the
stored call or in a timer that it sets, and an operator skips, retries and discards them. Once all calls and timers have
run, each payment must be done once, listed as failed, or discarded; the money must add up; and nothing else may have
been reported as lost.
"""
