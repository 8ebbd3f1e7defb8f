"""The questions of lesson 13. A supervisor passes if it causes the same starts and exits as the library's."""

from dataclasses import replace

from supervisor_figures import all_at_once, group_restart
from supervisor_report import mismatches, over_time
from supervisor_rules import (
    compare,
    costs,
    died_with_child,
    differs,
    extra_start,
    missing_start,
    name_taken,
    orphans,
    same,
    spared,
    starts,
    still_running,
    stops,
    supervisor_exit,
    wrong_order,
    wrong_reason,
)
from supervisor_workloads import (
    OVERDUE,
    OVERLAP,
    PARENT_FAILS,
    PLAIN,
    PUNCTUAL,
    REASONS,
    SHUT_DOWN,
    SLOW,
    STUCK,
    crashes,
    every_reason,
    numbered,
    random_stage_one_test,
    random_tests,
    simpler,
)

from superlearner.teaching import ChartQuestion, Exercise, Figure, Mistake, Prediction, Recall
from superlearner.teaching.content.supervisor_rig import SUPERVISOR, Exits, Start, Worker

LINKS = Recall(
    id="links",
    question="Lesson 2: two processes are linked, and neither traps exits. One crashes. What happens to the other?",
    choices={"exits": "It exits too.", "message": "It gets a message.", "nothing": "Nothing at all."},
    right="exits",
    why="An exit propagates along a link, in either direction, unless its reason is normal.",
)
TRANSIENT = Recall(
    id="transient",
    question="Lesson 3: when does a supervisor restart a transient child?",
    choices={"always": "After every exit.", "failure": "After a failure.", "never": "Never."},
    right="failure",
    why="A transient child may finish its work and exit normally. It is restarted only after a failure.",
)


def keeper_killed(seen):
    """Return whether the restarted keeper found its hall's name taken, or started a new hall."""
    killed = [event for event in seen.of("process_exited", "keeper") if event.reason == "killed"]
    if not killed:
        return None
    later = seen.after(killed[0])
    taken = [event for event in later.of("process_exited", "keeper") if "NameTaken" in str(event.reason)]
    if taken:
        gave_up = later.of("supervisor_gave_up")
        return ("blocked", [killed[0], taken[0], *gave_up]) if gave_up else None
    started = later.of("process_started", "hall")
    return ("fresh", [killed[0], *started]) if started else None


def prices_killed(seen):
    if gave_up := seen.of("supervisor_gave_up"):
        return "none", gave_up
    restarted = seen.of("process_restarted")
    return ("all", [*seen.of("process_exited"), *restarted]) if len(restarted) == 3 else None


ORPHAN = Prediction(
    id="orphan",
    question="The keeper is killed, and its supervisor restarts it. What happens next?",
    choices={
        "fresh": "The old hall has died, and the new keeper starts another.",
        "blocked": "The old hall is still running, and the new keeper crashes.",
        "adopted": "The old hall is still running, and the new keeper takes it over.",
    },
    happened=keeper_killed,
    why="Nothing stopped the old hall, so its name was still taken.",
    process="hall",
    repaired=("fresh",),
)
COUNT = Prediction(
    id="count",
    question="Two restarts are allowed, and the first of three children is killed. What does the supervisor do?",
    choices={
        "all": "It restarts all three, and continues.",
        "two": "It restarts two, and then gives up.",
        "none": "It gives up without restarting any of them.",
    },
    happened=prices_killed,
    why="One failure counts as one restart, however many children the strategy restarts with it.",
    process="till",
)


def overdue(example):
    return Mistake(
        "overdue",
        differs(spared),
        "A child took longer than its shutdown time, but was not killed.",
        "The limit is spec.shutdown seconds after you send the signal. Does another message reset your timeout?",
        example,
    )


def other_difference(example):
    return Mistake(
        "differs",
        differs(),
        "Your supervisor and the library's behave differently.",
        "Find the first entry in which the expected and observed events differ. Which rule of the lesson covers it?",
        example,
    )


def stage(**options):
    return Exercise(
        script=compare,
        passed=same,
        mismatches=lambda seen: mismatches(options["mistakes"], seen),
        traces=over_time,
        simpler=simpler,
        **options,
    )


RESTART = stage(
    id="restart",
    title="Restart a child",
    defines="one_for_one",
    schedule=(Start(PLAIN), Exits("seats", "kill", wait=0.5)),
    schedules=numbered(
        (Start(PLAIN), Exits("seats"), Exits("seats"), Exits("prices"), Exits("seats"), SHUT_DOWN),
        (Start(PLAIN), Exits("till"), Exits(SUPERVISOR, "kill")),
        (Start(PLAIN[:1]), *(Exits("prices", reason) for reason in REASONS), SHUT_DOWN),
        (Start(PLAIN), Exits("prices till", "kill"), Exits("prices seats till", "kill"), PARENT_FAILS),
        random_stage_one_test(0),
    ),
    praise="Your supervisor restarted the same children as the library's, and left no orphans.",
    mistakes=(
        Mistake(
            "unnamed",
            differs(lambda yours, _: any("without its name" in line for line in yours)),
            "A child was not registered under its name, so no client can find it.",
            "Register the name on every start, including restarts. Which option of spawn does that?",
            {", name=spec.name": ""},
        ),
        Mistake(
            "no-trap",
            differs(died_with_child),
            "Your supervisor exited when its child did.",
            "Does it trap exits before it starts anything? And does it tell a child's signal from the parent's?",
            {"    trap_exit()\n": ""},
        ),
        Mistake(
            "missed",
            differs(missing_start),
            "A child should have been started, but was not.",
            "If no child starts at all, do you pass its arguments as *spec.args? If a restart is missing: is every "
            "child linked, do you store the pid that spawn returns, also after a restart, and does your loop go on?",
            {"running[start(spec)] = spec": "start(spec)"},
        ),
        Mistake(
            "ignores-parent",
            differs(still_running),
            "The parent told your supervisor to shut down, but it kept running.",
            "Because you trap exits, the parent's signal is only a message. Does your loop recognise it, and then "
            "raise Exit?",
            {"raise Exit(reason)": "pass"},
        ),
        Mistake(
            "orphans",
            differs(orphans),
            "Your supervisor exited, but left some of its children running.",
            "A child exits with you only if it is linked and your reason is not normal. Returning exits normally. "
            "Is a restarted child linked, too?",
            {"raise Exit(reason)": "return"},
        ),
        Mistake(
            "reason",
            differs(wrong_reason),
            "Your supervisor did not exit with the reason that its parent sent.",
            'The reason is not always "shutdown". Pass on the one in the signal.',
            {"raise Exit(reason)": 'raise Exit("shutdown")'},
        ),
        other_difference({"for spec in children}": "for spec in reversed(children)}"}),
    ),
    hints=(
        "Call trap_exit(), start the children, and then loop forever over `await receive()`.",
        "An ExitSignal identifies a child only by its pid. Keep a dict that maps each running pid to its spec.",
        (
            "`spawn(spec.start, *spec.args, link=True, name=spec.name)` starts a child. On a child's signal, remove "
            "the old pid from the dict and add the new one. On the parent's, `raise Exit(reason)`."
        ),
    ),
)

SHUTDOWN = stage(
    id="shutdown",
    title="Restart types and graceful shutdown",
    defines="graceful",
    likely=(4, 7, 8),
    schedule=(Start(SLOW), Exits("prices", "kill", wait=0.5), SHUT_DOWN),
    schedules=numbered(
        *map(every_reason, ("permanent", "transient", "temporary")),
        (Start(STUCK), PARENT_FAILS),
        OVERLAP,
        (Start(SLOW), Exits("seats"), Exits(SUPERVISOR, "kill")),
        (Start(PUNCTUAL), SHUT_DOWN),
        (Start(OVERDUE), Exits(SUPERVISOR, "shutdown", wait=0.2), Exits("prices", "kill")),
        *random_tests(1),
    ),
    praise="Your supervisor follows each restart type, and stops its children as the library's does.",
    mistakes=(
        Mistake(
            "needless",
            differs(extra_start),
            "Your supervisor restarted a child that should have stayed stopped.",
            "Review the table of restart types, and compare the child's type and exit reason with your condition. "
            "There are three clean exit reasons, and one of them is a tuple.",
            {' | ("shutdown", _):': ":"},
        ),
        Mistake(
            "missed",
            differs(missing_start),
            "A child should have been started, but was not.",
            "A permanent child is restarted after any exit, and a transient one after a failure. Do you "
            "keep track of the new pid?",
            {'case "transient", "normal"': 'case _, "normal"'},
        ),
        Mistake(
            "hangs",
            differs(still_running),
            "Your supervisor did not finish shutting down in time.",
            "Is it waiting for a child that exited earlier, or for one that needs to be killed? Does it keep waiting "
            "even after the child has exited?",
            {", timeout=seconds": ""},
        ),
        Mistake(
            "order",
            differs(wrong_order),
            "The right processes exited, but in the wrong order.",
            "Stop the children in reverse list order, regardless of which one restarted last. Wait for each "
            "child's exit before you stop the next.",
            {"reversed(specs)": "specs"},
        ),
        Mistake(
            "killed",
            differs(lambda yours, library: str(stops(yours)).count("killed") > str(library).count("killed")),
            "A child was killed before it could clean up.",
            'Send "shutdown" first, and give each child its own spec.shutdown seconds, counted from that signal.',
            {'exit_(pid, "shutdown")': 'exit_(pid, "kill")'},
        ),
        overdue({"timeout=seconds": "timeout=2 * seconds"}),
        other_difference({"raise Exit(signal.reason)": "return"}),
    ),
    hints=(
        "Write two helpers: one decides whether to restart, and the other stops one child. Stage three needs both.",
        (
            "A restart changes the order of a dict keyed by pid. Store the pids by name, remove those that have "
            "exited, and take the order from `children`."
        ),
        (
            "To wait for one child: `await receive(lambda m: isinstance(m, ExitSignal) and m.pid == pid, "
            'timeout=spec.shutdown)`. If that returns a Timeout, send "kill" and wait again.'
        ),
    ),
)

INTENSITY = stage(
    id="intensity",
    title="rest_for_one with restart intensity",
    defines="rest_for_one",
    likely=(9, 8, 10, 14),
    schedule=(Start(SLOW, "rest_for_one", (1, 600)), Exits("seats", "kill"), Exits("till", "kill")),
    schedules=numbered(
        crashes((2, 4.5), 1, 1, 1, names=("prices", "seats", "till")),
        crashes((2, 3.5), 2, 2, 2, 2, 2),
        # Bursts that straddle the edge of a fixed window, wherever that begins.
        crashes((2, 4.5), 4, 1, 1, 1),
        crashes((3, 7.5), 9, 6, 1, 1, 1, 1),
        crashes((0, 4.5), 1),
        (Start(SLOW, "rest_for_one", (2, 9.5)), *[Exits("prices till", "kill")] * 3),
        (Start(STUCK, "rest_for_one", (1, 4.5)), Exits("prices"), Exits("till")),
        (
            Start((*SLOW, Worker("printer", cleanup=0.2)), "rest_for_one", (3, 9.5)),
            Exits("seats", wait=0.1),
            Exits("prices", "kill"),
            PARENT_FAILS,
        ),
        # The first restart began outside the window, but finished inside it.
        (
            Start((SLOW[0], Worker("seats", cleanup=0.8)), "rest_for_one", (1, 1.5)),
            *[Exits("prices", wait=2)] * 2,
        ),
        # Of the later children, one has finished, and one is temporary.
        (
            Start(
                (SLOW[0], Worker("seats", "transient", 0.04), Worker("till", "temporary", 0.06)),
                "rest_for_one",
                (3, 9.5),
            ),
            Exits("seats", "normal"),
            Exits("prices"),
            Exits("seats"),
            SHUT_DOWN,
        ),
        every_reason("transient", "rest_for_one", (8, 20.5)),
        (Start(PUNCTUAL, "rest_for_one", (1, 4.5)), Exits("prices"), SHUT_DOWN),
        (Start(OVERDUE, "rest_for_one", (2, 4.5)), Exits("seats", wait=0.2), Exits("prices", "kill")),
        (
            Start(PUNCTUAL, "rest_for_one", (2, 4.5)),
            Exits("prices", wait=0.1),
            replace(PARENT_FAILS, wait=2, racing=True),
        ),
        *random_tests(2, "rest_for_one", ((2, 2.5), (4, 5.5))),
        # The costs are measured in the last test.
        crashes((3, 2.5), 1, 1, 1, 1, 1, 1, names=("prices", "till", "seats")),
    ),
    praise="In every test, your supervisor caused the same starts and exits as the library's.",
    costs=costs,
    mistakes=(
        Mistake(
            "name-taken",
            differs(name_taken),
            "Your supervisor crashed: it started a child whose previous process was still running.",
            "Do you wait for each child that you stop? Do you ignore exit signals from pids that you have replaced?",
            {"        await stop_all(rest, pids)\n": ""},
        ),
        Mistake(
            "ignores-parent",
            differs(lambda yours, _: f"{SUPERVISOR} still runs" in yours),
            "Your supervisor should have exited, but it kept running.",
            "Does it exit on the parent's signal, even if that arrives during a restart? While you wait for one "
            "child, every other signal must stay in the mailbox.",
            {"pids |= {": "await receive(lambda one: one.pid == parent, timeout=0)\n        pids |= {"},
        ),
        Mistake(
            "too-early",
            differs(
                lambda yours, library: (
                    supervisor_exit(yours).endswith("(shutdown)") and not supervisor_exit(library)
                )
            ),
            "Your supervisor gave up, although the restart limit was not exceeded.",
            "Count one restart per failure that you repair, at the time of the failure, and discard those older "
            "than max_seconds. Reaching max_restarts is allowed; exceeding it is not.",
            {" if now - at <= max_seconds": ""},
        ),
        Mistake(
            "too-late",
            differs(lambda yours, library: still_running(yours, library) and starts(yours)),
            "The restart limit was exceeded, but your supervisor kept restarting.",
            "The window slides: at each failure, look back max_seconds. Count the restarts of all children together.",
            {"len(restarts) > max_restarts": "len(restarts) > max_restarts + 1"},
        ),
        Mistake(
            "order",
            differs(wrong_order),
            "The right processes exited and started, but in the wrong order.",
            "Stop children one at a time, in reverse list order. Only then restart them, in list order, or give up.",
            {"stop_all(rest, pids)": "stop_all(rest[::-1], pids)"},
        ),
        Mistake(
            "needless",
            differs(extra_start),
            "Your supervisor started more children than the library's.",
            "Earlier children keep running, and temporary ones are never restarted. An exit that you caused is "
            "not a failure.",
            {' if spec.restart != "temporary"': ""},
        ),
        Mistake(
            "missed",
            differs(missing_start),
            "Your supervisor started fewer children than the library's.",
            "Restart the failed child and every later one that is not temporary, even if it had finished. While it "
            "stops a child, does your supervisor discard other exit signals, or wait for one that it already has?",
            {"children.index(failed) :]": "children.index(failed) :][:1]"},
        ),
        overdue({"spec.shutdown)": "2 * spec.shutdown)"}),
        Mistake(
            "not-stopped",
            differs(
                lambda yours, library: not supervisor_exit(yours) and len(stops(yours)) < len(stops(library))
            ),
            "A child that comes after the failed one was not stopped.",
            "Stop every later child that is running, including temporary ones, even though they are not restarted.",
            {
                "stop_all(rest, pids)": 'stop_all([spec for spec in rest if spec.restart != "temporary"], pids)'
            },
        ),
        other_difference({'raise Exit("shutdown")': "return"}),
    ),
    hints=(
        "Start from stage two. Where it restarts one child, take the slice of `children` from that child onwards.",
        "If your stop helper receives the child's exit signal, the main loop never sees it, so it is not counted.",
        (
            "Keep a list of restart times. At each failure, drop those older than max_seconds, append the current "
            "time, and compare the length with max_restarts."
        ),
    ),
)

CHART = ChartQuestion(
    id="steady",
    question="With max_restarts=3 and max_seconds=5, a child crashes every 1.8 s. When does the failure escalate?",
    choices={
        "fourth": "At the fourth crash.",
        "later": "After about a minute.",
        "forever": "It never escalates.",
    },
    right="forever",
    why="Four such crashes span 5.4 s, so no window holds more than three. Restart intensity cannot detect a slow "
    "crash loop; for that, you need an alert on the restart count.",
)

QUESTIONS = (LINKS, TRANSIENT, ORPHAN, RESTART, SHUTDOWN, COUNT, INTENSITY, CHART)
FIGURES = (
    Figure("figures/13_all_at_once.svg", all_at_once, of="restart"),
    Figure("figures/13_group_restart.svg", group_restart),
)
