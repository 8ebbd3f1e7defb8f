"""The exercises and walkthroughs of "Two servers, one box office"."""

from dataclasses import replace

from failover_finale import FINALE
from failover_rules import network
from failover_scenarios import MEASURE, PER_SALE, REJOINS, SCENARIOS, WHEN_IDLE
from failover_walkthroughs import changes_views, swaps_a_pointer

from superlearner.teaching import Mistake, Suite, Walkthrough, broke, exercise

#: A search can pile hundreds of retries onto a server that waits in its handler, and these take time to clear.
PATIENT = ({"deadline": 90},)

NOT_A_BUYER = Mistake(
    "not_a_buyer",
    broke("owner_is_a_buyer"),
    "A customer got an answer that the interface does not allow.",
    'Is each reply the name of the seat\'s owner, None for a lookup of a free seat, or "retry"?',
    example={"customer if committed": '"ok" if committed'},
)
SOLD_TWICE = Mistake(
    "sold_twice",
    broke("one_owner"),
    "A seat was sold twice.",
    "Go to the first of the two answers. At that moment, what prevented either server from ever giving a "
    "different one? A server that does not reply may be alive, or may come back.",
    example={"return now == new": "return True"},
)
FREE_AGAIN = Mistake(
    "free_again",
    broke("stays_sold"),
    "A sold seat was reported as free.",
    "Did the last server to answer ever have that sale? If so, where did it lose it? If not, who could have told "
    "it that its data was outdated?",
    example={"reply(sender, sold.get(seat))": 'reply(sender, sold[seat] if "buy" in request else None)'},
)
LARGE_WITNESS = Mistake(
    "large_witness",
    broke("witness_stays_small"),
    "The witness holds too much.",
    "The sales belong on the servers' disks. What is the least that the servers must agree on?",
    example={'(self.me, state["made"])': "tuple(sold.items())"},
)
NO_FAILOVER = Mistake(
    "no_failover",
    broke("service_resumes"),
    "The remaining server did not carry on in time.",
    "What is it waiting for, and for how long? If it had been away, did it catch up without a new sale?",
    example={"asyncio.create_task(self.keep_up(state))": "pass"},
)
STUCK = Mistake(
    "stuck",
    broke("all_answered"),
    "The box office stayed closed, although all machines were running and connected.",
    "What is each server waiting for? Could that have been lost in the network, or forgotten in a restart?",
    example={"self.disk.save(state)": "pass"},
)

CORRECT = exercise(
    Suite(network, (*SCENARIOS, *REJOINS), searches=PATIENT),
    id="correct",
    title="A safe failover",
    defines="BoxOffice",
    likely=("a server returns during a sale",),
    praise="The answers were linearizable, and either server carried on without the other.",
    starter_mistake="sold_twice",
    mistakes=(NOT_A_BUYER, SOLD_TWICE, FREE_AGAIN, LARGE_WITNESS, NO_FAILOVER, STUCK),
    hints=(
        "Each server believes that the other one is dead. How can at most one of them continue?",
        "Alpha sells a seat alone and crashes. Then beta returns. How can beta find out that it must not answer?",
        "A compare-and-set has timed out, and may still take effect. Which answers are safe either way?",
        (
            "One idea is a commit pointer: the witness names the current version of the data. Another is "
            "primary-backup replication with numbered views: the witness names the servers that have every sale."
        ),
    ),
)

BUDGET = exercise(
    Suite(network, (*SCENARIOS, MEASURE, *REJOINS), searches=PATIENT),
    id="budget",
    title="Four messages per sale",
    defines="ThriftyBoxOffice",
    praise="The box office was linearizable and survived each loss, within the budget.",
    includes="correct",
    budget={PER_SALE: 4, WHEN_IDLE: 30},
    starter_mistake="costly_sales",
    finale=FINALE,
    mistakes=(
        replace(NOT_A_BUYER, example={'state["sold"].get(request[1])': '"ok"'}),
        replace(SOLD_TWICE, example={"if backup and not await self.copy(state):": "if False:"}),
        replace(FREE_AGAIN, example={"if backup and not": 'if backup and request[0] == "buy" and not'}),
        replace(LARGE_WITNESS, example={"self.me, backup))": 'self.me, backup, state["sold"]))'}),
        replace(NO_FAILOVER, example={"self.silent_ticks > 2": "self.silent_ticks > 12"}),
        replace(STUCK, example={'view, "proposal": None}': "view}"}),
        Mistake(
            "costly_sales",
            broke("budget", during=PER_SALE),
            "A sale takes too many messages.",
            "The request and the reply leave you one round trip. Who must hear of every sale?",
            example={"if backup and not": 'cast("witness", "get")\n        if backup and not'},
        ),
        Mistake(
            "many_heartbeats",
            broke("budget", during=WHEN_IDLE),
            "The idle servers send too many messages.",
            "A failover may take 5 s. How often must a server check on the others for that?",
            example={
                "self.silent_ticks += 1": "self.silent_ticks += 1\n"
                '        for _ in range(8):\n            cast("witness", "get")'
            },
        ),
    ),
    hints=(
        "While both servers agree, what could the witness tell them that they do not know?",
        "Only the other server can take over. What does its acknowledgement prove, and when must it refuse one?",
        (
            "When a server returns, which comes first: giving it the sales, or telling the witness? What about sales "
            "in between?"
        ),
        "The idea is primary-backup replication with numbered views. The witness is needed only to change the view.",
    ),
)

QUESTIONS = (CORRECT, BUDGET)
WALKTHROUGHS = (
    Walkthrough("a", "Design A at work", network=network, script=swaps_a_pointer, of="correct", folded=True),
    Walkthrough("b", "Design B at work", network=network, script=changes_views, of="budget", folded=True),
)
