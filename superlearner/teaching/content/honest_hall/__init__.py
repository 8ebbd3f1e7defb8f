"""The opening tour: customers buy seats while the learner breaks the hall.

`box_office` plays each `show` on the cluster, `words` explains its record, and `panel` displays both.
"""

from superlearner.teaching.content.honest_hall.panel import HonestHall

__all__ = ["HonestHall"]
