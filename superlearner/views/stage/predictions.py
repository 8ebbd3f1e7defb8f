"""The learner's predictions about processes, which the stage shows beside them."""

from superlearner.views.stage.words import PREDICTION_WORDS

#: By sandbox and process name. Live views read this on every redraw.
MARKS: dict[str, dict[str, str]] = {}


def describe(marks: dict[str, dict[str, str]]) -> str:
    """Return the marks as text.

    >>> describe({"shop": {"till": "false"}})
    'For till in shop, the outcome was not as predicted.'
    """
    return "\n".join(
        f"You have made a prediction about {name} in {sandbox}."
        if mark == "predicted"
        else f"For {name} in {sandbox}, the outcome was {PREDICTION_WORDS[mark][1]}."
        for sandbox, processes in marks.items()
        for name, mark in processes.items()
    )
