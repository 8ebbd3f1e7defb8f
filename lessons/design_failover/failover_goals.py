"""The things to try in the live panel. Like the checks, they look only at the customers."""

from typing import Any

from superlearner.teaching import Goal


def _dead(run: Any) -> set[str]:
    return {name for name, faults in run.faults.items() if "killed" in faults}


def _alpha_is_dead(run: Any) -> bool:
    return _dead(run) == {"alpha"}


def _beta_sells_alone(run: Any) -> bool:
    sales = (one for one in run.history if one.kind == "buy" and one.value == one.client)
    return _alpha_is_dead(run) and any(one.invoked >= run.since for one in sales)


def _customers_wait_for_beta(run: Any) -> bool:
    return _dead(run) == {"beta"} and any(one.outcome != "ok" for one in run.history)


def _service_resumes(run: Any) -> bool:
    return not _dead(run) and any(one.outcome == "ok" and one.completed >= run.since for one in run.history)


GOALS = (
    Goal(
        "Lose one server",
        "Tick **Keep sending**, and give the servers five seconds to pair up. Then **Kill** alpha. How long do the "
        "customers wait, and what happens to the witness's value?",
        "Beta must resume within five seconds. It cannot tell whether alpha is dead or only out of reach, so it needs "
        "the witness before it may sell alone. Alpha lacks every sale from then on.",
        reached=[_alpha_is_dead, _beta_sells_alone],
    ),
    Goal(
        "Bring back the wrong one",
        "Keep sending while alpha is dead, until beta has sold another seat. Then **Kill** beta too, and **Restart** "
        "alpha. May alpha sell? Then **Restart** beta.",
        "Alpha may not sell. The latest sales were only on beta's disk, so alpha could have sold those seats again. "
        "The customers had to wait for beta, although two of the three machines were running.",
        reached=[_alpha_is_dead, _beta_sells_alone, _customers_wait_for_beta, _service_resumes],
    ),
)
