"""The challenge of lesson 12. Its system is in the lesson's text."""

from typing import Any

from superlearner.teaching import Challenge, Mistake, Observation, Trial


def count_charges(trial: Trial) -> str:
    """Read the number of charges, once the kiosk has finished its orders. Either may still be restarting."""
    trial.until(lambda: isinstance(trial.state("kiosk/kiosk", "kiosk"), dict), timeout=30)
    trial.until(lambda: isinstance(trial.state("payments/Payments", "charges"), int), timeout=30)
    return f"Charges in this run: {trial.answers['charges']}."


def charged_twice(seen: Observation) -> list[Any] | None:
    orders = {repr(call.argument) for call in seen.calls}
    return list(seen.calls) if seen.answers["charges"] > len(orders) else None


CHALLENGE = Challenge(
    id="challenge",
    title="Charged twice",
    system="rival_shop",
    calls=("kiosk",),
    kills=("kiosk", "Hall", "Payments"),
    faults=("pause_sandbox", "kill_sandbox", "kill_node", "drop"),
    audit=count_charges,
    passed=charged_twice,
    evidence="more charges at the payment service than different order numbers",
    praise="The payment service stored a charge, but the kiosk failed before its handler had returned the new "
    "list, so no checkpoint had it. To the restarted kiosk the order looked new, so it charged again.",
    fix={'"pay", timeout=20)': '"pay", timeout=20, request_id=order)'},
    why="The payment service now stores the order number in the same checkpoint as the charge. A list that is kept "
    "anywhere else is a second write, and a crash can always come between the two.",
    mistakes=(
        Mistake(
            "not-a-string",
            lambda seen: [call for call in seen.calls if not isinstance(call.argument, str)] or None,
            "An order number was not a string, so that order never reached the hall.",
            'The kiosk uses it as a request id, which must be a string. Does "order 1" get further?',
            {'"order 1", timeout=2': "1, timeout=2"},
        ),
        Mistake(
            "between-orders",
            lambda seen: (
                seen.calls if seen.calls and all(one.outcome == "ok" for one in seen.calls) else None
            ),
            "Every call got its reply, and by then the kiosk had stored its list.",
            "A fault between two orders loses nothing. Can you strike in the middle of one?",
            {"with cluster.chaos.pause_sandbox(hall.id):": "if True:"},
        ),
        Mistake(
            "no-retry",
            lambda seen: [call for call in seen.calls[-1:] if call.outcome != "ok"] or None,
            "Your last order got no reply, and was not retried.",
            "What does a customer do after an error?",
            {'kiosk.call("kiosk", "order 1", timeout=30, idempotent=True)': "pass"},
        ),
    ),
    hints=(
        "When is a charge stored, and when is the kiosk's list? What does the kiosk do in between?",
        "In between, it waits for the hall. Section 1 shows how to make that wait as long as you need.",
        "Freeze the hall, send an order, and kill the kiosk while it waits. Wake the hall, and send that order again.",
    ),
)
