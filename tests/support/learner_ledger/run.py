"""Plays one seed."""

from tests.support.learner_ledger import in_browser, marking, rules, without_browser
from tests.support.learner_ledger.learner import Learner
from tests.support.learner_ledger.place import Place

#: Each takes an empty folder, and yields a `Place` that serves any number of seeds.
PLACES = {"node": without_browser.place, "lab": in_browser.lab, "site": in_browser.site}
ACTS_PER_SEED = 20
#: Every seed ends with these: an edit just before Ctrl-C, and the download that is handed in.
LAST_ACTS = (Learner.edit, Learner.stop_and_reopen, Learner.download)


class Broken(AssertionError):
    """A rule does not hold. The message lists the acts that led there."""


def play(seed: int, place: Place, acts: int = ACTS_PER_SEED, *, marks: bool = True) -> Learner:
    """Let a learner act, and check the rules after each act. With `marks`, a teacher then marks their work.

    Return the learner, with their books and downloads.
    """
    learner = Learner(place, seed)
    try:
        learner.begin()
        for act in [*learner.plan(acts), *LAST_ACTS]:
            learner.do(act)
            for rule in rules.AFTER_EACH_ACT:
                rule(learner)
        if marks:
            marking.the_best_copy_is_marked(learner)
    except Exception as error:  # also a timeout in the browser
        raise Broken("\n    ".join([f"{type(error).__name__}: {error}", *learner.diary])) from error
    finally:
        place.stop()
    return learner
