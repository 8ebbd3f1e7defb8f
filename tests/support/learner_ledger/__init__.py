"""The learner's ledger: a seeded test of random everyday acts, in which no work may be lost.

A learner (`learner`) takes a small lesson (`course`), and enters every act into books that are independent of the
product (`books`). After each act, the `rules` compare the two. In the end, a teacher marks the learner's home folder
and their download (`marking`). The acts take place in Chromium (`in_browser`), or without a browser
(`without_browser`), which is fast enough for hundreds of seeds::

    python -m tests.support.learner_ledger 1-300 --no-marks
    python -m tests.support.learner_ledger 1-20
    python -m tests.support.learner_ledger 1-4 --on lab
    python -m tests.support.learner_ledger 5 --on site
"""
