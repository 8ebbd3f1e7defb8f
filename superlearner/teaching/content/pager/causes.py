"""The causes of a night, and what a learner is told about each. `injections` makes them happen."""

from superlearner._util.immutable import immutable

#: What a customer can suffer.
FAILED = "order failed"
NO_TICKET = "no ticket"
SOLD_TWICE = "seat sold twice"

#: The first hint depends only on the symptom.
FIRST_HINTS = {
    FAILED: "Which orders fail, and which do not? Follow one through the handbook's table of who calls whom.",
    NO_TICKET: "The orders succeed, so look behind the halls. What happens to a stored call after the reply?",
    SOLD_TWICE: "No call fails, so there is no exception to find. What has changed in that hall?",
}


@immutable
class Cause:
    """One reason for which a night can go wrong."""

    id: str
    #: As the learner chooses it from a list.
    name: str
    #: Whether the dashboard's headline names the culprit.
    is_warm_up: bool
    #: Where to look, after the first hint. All causes have equally many, since the panel shows their number.
    hints: tuple[str, ...]
    #: What tells it apart from the other causes of its symptom, and what cures it.
    evidence: str
    repair: str
    #: The notebook that explains it, with an anchor if it is a room of the museum, and its title.
    reading: tuple[str, str]


_ALL = (
    Cause(
        "expired_key",
        "An outside service rejects our key",
        is_warm_up=True,
        hints=(
            "In the Dashboard tab, select the sandbox that the headline names. Why have its calls failed?",
            "The handbook has a repair for the key, and one for failed calls. Their order matters.",
        ),
        evidence="The mailer kept working, but each `send` raised a 401 and was kept as a failed call.",
        repair="Renew the key, and only then retry the failed calls.",
        reading=("build_a_service.ipynb", "Build a service: failed calls"),
    ),
    Cause(
        "poison_call",
        "One message blocks an actor",
        is_warm_up=True,
        hints=(
            "Select the mailer. Is it raising exceptions, or is it busy? With what?",
            "A plain restart runs a stored call again. Look for a repair that does not.",
        ),
        evidence="The mailer had no failed calls and waited for no other actor. One `send` never ended.",
        repair="Restart the mailer past that call, and do not retry it.",
        reading=("build_a_service.ipynb", "Build a service: stored calls"),
    ),
    Cause(
        "deadlock",
        "Two actors wait for each other",
        is_warm_up=True,
        hints=(
            "Read the alerts. What is the mailer waiting for, and what is that waiting for?",
            "A plain restart runs a timer again. Look for a repair that does not.",
        ),
        evidence="An alert named the cycle: a timer of the mailer awaited the app, whose timer awaited the mailer.",
        repair="Restart one of the two past its call.",
        reading=("build_a_service.ipynb", "Build a service: await or store a call"),
    ),
    Cause(
        "crash_loop",
        "A crashing process takes its sibling with it",
        is_warm_up=True,
        hints=(
            "Do the orders reach the halls at all? Look at the restarts in web's supervision tree.",
            "Which child crashes, and which one is only restarted? Does the shop need the first?",
        ),
        evidence="Banners crashed on a broken feed, and `one_for_all` emptied the carts each time.",
        repair="Terminate the child Banners. Restarts change nothing, because the feed stays broken.",
        reading=("04_who_else_must_fall.ipynb", "Lesson 4: who else must fall"),
    ),
    Cause(
        "frozen_sandbox",
        "A sandbox is frozen",
        is_warm_up=True,
        hints=(
            "All nodes are up. Does every sandbox on them respond?",
            "It raises nothing and uses no CPU. A migration needs its help, but a restart does not.",
        ),
        evidence="One sandbox did not respond, while its node and its neighbours did.",
        repair="Restart it from its checkpoint.",
        reading=("10_slow_is_not_dead.ipynb", "Lesson 10: slow is not dead"),
    ),
    Cause(
        "lost_quorum",
        "Most nodes are cut off",
        is_warm_up=True,
        hints=(
            "Count the nodes that the scheduler reaches. Why does nothing fail over?",
            "A majority is counted among all known nodes. And each hall needs a printer of its own.",
        ),
        evidence="The scheduler reached one of three nodes, so it could not fail anything over.",
        repair="Add two nodes, or remove the lost ones and add one. Then give each hall its own node.",
        reading=("11_split_in_two.ipynb", "Lesson 11: split in two"),
    ),
    Cause(
        "bad_release",
        "A release has a bug",
        is_warm_up=False,
        hints=(
            "Read the events from before the page. Which sandboxes got new code?",
            "Not every release is guilty. Which one is on the path of all harmed customers, and of no other?",
        ),
        evidence="The trouble began with a reload of that sandbox, and the data in its state was right.",
        repair="Roll that release back, and leave the others alone.",
        reading=("18_on_call.ipynb", "Lesson 18: on call"),
    ),
    Cause(
        "bad_data",
        "A state holds a wrong value",
        is_warm_up=False,
        hints=(
            "Read a hall's latest exception. Where does the value that it cannot add come from?",
            "A restart or a rollback keeps the state. Compare each actor's state with the handbook.",
        ),
        evidence="The halls raised a `TypeError`, and the state of prices had the string `'10'` as a price.",
        repair="Set the price again. A checkpoint preserves a wrong value as faithfully as a right one.",
        reading=("06_memory_that_survives.ipynb", "Lesson 6: memory that survives"),
    ),
    Cause(
        "retry_storm",
        "Retries keep a service overloaded",
        is_warm_up=False,
        hints=(
            "The halls time out. Whom do they wait for, and how long is the queue there?",
            "Which method fills that queue, and who sends it? After your repair, wait until the queue has drained.",
        ),
        evidence="The queue of prices was full of `catalogue` calls, long after the slow call that began it.",
        repair="Make the app stop retrying, and let the queue drain. A restart of prices only pauses the storm.",
        reading=("14_survive_a_retry_storm.ipynb", "Lesson 14: survive a retry storm"),
    ),
    Cause(
        "slow_link",
        "The link between two nodes is slow",
        is_warm_up=False,
        hints=(
            "One hall times out on a service that the other hall finds fast. What differs between the two?",
            "Look at the nodes, and at what lies between them. Could the call avoid that path?",
        ),
        evidence="One hall timed out although prices had no queue. Only calls between those two nodes were slow.",
        repair="Migrate that hall to the node of prices.",
        reading=("10_slow_is_not_dead.ipynb", "Lesson 10: slow is not dead"),
    ),
    Cause(
        "one_way_cut",
        "A node's replies do not reach the customers",
        is_warm_up=False,
        hints=(
            "The scheduler finds all nodes well. Can *you* reach them? Try `GET /distributed/processes`.",
            "That listing succeeds, but is it complete? What do the sandboxes in `sandbox_failures` have in common?",
        ),
        evidence="The listing of processes was partial: every sandbox of one node was missing, yet that node was up.",
        repair="Migrate the sandboxes that customers call off that node, and keep the halls apart.",
        reading=("11_split_in_two.ipynb", "Lesson 11: split in two"),
    ),
    Cause(
        "crowded_node",
        "Two sandboxes compete for one node",
        is_warm_up=False,
        hints=(
            "Read the failing hall's latest exception. Who else could be using that device?",
            "Compare where the sandboxes run with the handbook, and read the events from before the page.",
        ),
        evidence="Print jobs were interrupted, and a migration had put both halls on one node.",
        repair="Migrate one hall to another node.",
        reading=("08_where_should_it_live.ipynb", "Lesson 8: where should it live?"),
    ),
    Cause(
        "old_backup",
        "An old state was restored",
        is_warm_up=False,
        hints=(
            "Read that hall's events from before the page. Did its code change, or its state?",
            "No checkpoint has the missing sales any more. Does anything outside the cluster know them?",
        ),
        evidence="An event showed that the hall was restored from an earlier checkpoint, and no call failed.",
        repair="Make the hall recount from the box office's ledger.",
        reading=("06_memory_that_survives.ipynb", "Lesson 6: memory that survives"),
    ),
)
#: By id, from the easiest.
CAUSES = {cause.id: cause for cause in _ALL}
