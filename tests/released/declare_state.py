"""Declare again what `write_state.py` has stored, for a cluster that runs another Python.

`tests.support.released.declaration` runs this as the main program, after the definitions of `write_state.py`.
"""

# ruff: noqa: F821

import json
import sys

import superlearner as sl
from superlearner.otp import child, supervisor

ACTORS = {
    Account: ["durable", "large"],
    Upgraded: ["upgraded"],
    Tally: ["tally"],
    Inbox: ["inbox"],
    Hall: ["hall"],
    Season: ["season"],
    Bank: ["bank", "aux"],
    Crawler: ["crawler"],
    Stock: ["stock"],
    Desk: ["desk"],
    Purse: ["payer", "payee", "absent", "saver", "charity"],
    Vault: ["vault"],
    Donor: ["donor"],
    Doorman: ["doorman"],
    Cashier: ["cashier"],
}
APPLICATIONS = {
    "shop": supervisor(ledger(41), strategy="one_for_one", max_restarts=7),
    "safe": supervisor(ledger()),
    "seats": supervisor(ledger()),
    "front": supervisor(ledger(5)),
    "back": supervisor(ledger(5)),
    "pool": supervisor([], name="jobs", kind="dynamic", max_children=9),
    "cents": supervisor([child(LedgerInCents, 5, id="ledger", name="ledger")]),
    "lone": Ledger,
    **{id: cls for cls, ids in ACTORS.items() for id in ids},
}
#: The closures in these states have no hash of their source.
CONFIRMED = {"tally": ["closures of counter"], "doorman": ["closures of Doorman"]}

with sl.connect(**json.loads(sys.argv[1])) as cluster:
    stored = {info.id for info in cluster.sandboxes()}
    if wanted := sys.argv[2:]:
        stored &= set(wanted)
    for id, application in APPLICATIONS.items():
        if id in stored:
            cluster.sandbox(id).reload(application, accept_edits=CONFIRMED.get(id, ()))
    if "wallets-0-of-3" in stored:
        cluster.actors(Wallet, name="wallets", shards=3, if_exists="reload")
    if "tabs-0-of-1" in stored:
        cluster.actors(Tab, name="tabs", shards=1, if_exists="reload")
    if "Bank" in stored:
        Customer = Client
        cluster.sandbox("Bank").reload(Bank)
