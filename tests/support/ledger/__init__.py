"""The ledger test: planned operations must lose, repeat and reorder no message without a report.

A seed gives a plan: sandboxes that append every message to a book in their state, streams of numbered messages that
they pass on to each other, and operations at given times. Afterwards, `rules` compares the books with what the clients
were told. ``python -m tests.support.ledger --help`` shows how to run more seeds, and how to shrink a failure.
"""
