"""The questions of lesson 13. A supervisor passes if it causes the same starts and exits as the library's."""

import random
from dataclasses import replace
from itertools import accumulate
from statistics import mean

from superlearner.otp import child
from superlearner.teaching import ChartQuestion, Exercise, Mismatch, Mistake, Prediction, Recall
from superlearner.teaching.check import Trace, read
from superlearner.teaching.grading.learner_traceback import functions
from superlearner.teaching.seeds import combined, seeded
from superlearner.teaching.supervisor_rig import SUPERVISOR, Exits, Rig, Start, Worker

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

# -- The test ---------------------------------------------------------------------------------------------------------


def compare(trial, steps):
    """Play the same steps against the library's supervisor and the learner's."""
    timeout = sum(step.wait for step in steps) + 15
    trial.start(child(Rig, None, name="Rig"), "library")
    expected = trial.call("library/Rig", (steps, None), "library", timeout=timeout)
    trial.start(child(Rig, trial.given, name="Rig"))
    trial.call("Rig", (steps, expected), "yours", timeout=timeout)
    codes = [function.__code__ for function in functions(trial.given)]
    trial.answers["lines"] = sum(len(lines_of(code)) for code in codes)


def lines_of(code):
    nested = (lines_of(part) for part in code.co_consts if hasattr(part, "co_lines"))
    return {line for *_, line in code.co_lines() if line}.union(*nested)


def same(seen):
    return () if seen.answers["yours"].steps == seen.answers["library"].steps else None


def first_difference(seen):
    """Return the number of the first step that differs, or None."""
    steps = zip(seen.answers["yours"].steps, seen.answers["library"].steps, strict=False)
    return next((number for number, (yours, library) in enumerate(steps) if yours != library), None)


def differs(how=lambda _yours, _library: True):
    """Return a finder that applies `how` to both versions of the first step that differs."""

    def find(seen):
        if seen.line and how is not name_taken:
            return None  # the learner's code raised, and the verdict shows the line
        number = first_difference(seen)
        if number is None:
            return None
        yours = seen.answers["yours"].steps[number]
        library = seen.answers["library"].steps[number]
        return () if how(yours, library) else None

    return find


def starts(lines):
    return [line for line in lines if " starts" in line]


def stops(lines):
    """Return the exits of children."""
    return [line for line in lines if " exits" in line and not line.startswith(SUPERVISOR)]


def supervisor_exit(lines):
    """Return the supervisor's exit; empty if it is still running."""
    return next((line for line in lines if line.startswith(SUPERVISOR)), "")


def name_taken(yours, _library):
    return "NameTaken" in supervisor_exit(yours)


def died_with_child(yours, library):
    reason = stops(yours)[0].partition(" ")[2]
    return not supervisor_exit(library) and supervisor_exit(yours) == f"{SUPERVISOR} {reason}"


def missing_start(yours, library):
    return not supervisor_exit(yours) and len(starts(yours)) < len(starts(library))


def extra_start(yours, library):
    return not supervisor_exit(library) and len(starts(yours)) > len(starts(library))


def still_running(yours, library):
    return supervisor_exit(library) and not supervisor_exit(yours)


def orphans(yours, library):
    return supervisor_exit(yours) and supervisor_exit(library) and len(stops(yours)) < len(stops(library))


def wrong_order(yours, library):
    return sorted(yours) == sorted(library)


def wrong_reason(yours, library):
    return (
        supervisor_exit(yours)
        and supervisor_exit(library)
        and set(yours) - set(library) == {supervisor_exit(yours)}
    )


def spared(yours, library):
    """Return whether a child that the library's supervisor killed was allowed to finish instead."""
    return any(line.replace("(killed)", "(shutdown)") in set(yours) - set(library) for line in stops(library))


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


def costs(seen):
    return {
        "Mean recovery time (ms)": round(1000 * mean(seen.answers["yours"].recoveries)),
        "Lines of code": seen.answers["lines"],
    }


# -- The explanation of a failure -------------------------------------------------------------------------------------

#: The rule of the lesson that each mistake breaks.
RULES = {
    "unnamed": "Every child is registered under its name.",
    "no-trap": "When a child exits, the supervisor keeps running.",
    "missed": "Children are restarted as their restart types and the strategy require.",
    "needless": "A child is restarted only if its restart type and the strategy require it.",
    "ignores-parent": "On an exit signal from its parent, the supervisor exits with the same reason.",
    "reason": "On an exit signal from its parent, the supervisor exits with the same reason.",
    "orphans": "However the supervisor exits, it leaves no orphans.",
    "hangs": "The supervisor waits for a child only until it exits, and kills it if its shutdown time runs out.",
    "order": "Children are stopped one at a time in reverse list order, and started in list order.",
    "killed": "A child gets the signal 'shutdown', and is killed only after its own shutdown time.",
    "overdue": "A child that is still running after its shutdown time is killed.",
    "not-stopped": "Before a restart, all running children after the failed one are stopped.",
    "name-taken": "A child is started only after its previous process has exited.",
    "too-early": "Up to max_restarts restarts within the last max_seconds are allowed.",
    "too-late": "The supervisor gives up rather than exceed max_restarts restarts within max_seconds.",
    "differs": "Your supervisor causes the same starts and exits as the library's.",
}
#: The maximum number of starts and exits listed for one step.
LISTED = 12
#: Seconds after the start of a step from which a start or exit is listed with its time.
NOTICEABLE = 0.005
#: The colours of the plots, as indexes into the palette.
COLORS = {"running": 2, "clean exit": 7, "failure": 4}


def times_of(steps):
    return list(accumulate((step.wait for step in steps), initial=0))


def listed(lines, since=-1):
    """List starts and exits, with the time of those that come noticeably after `since`."""
    shown = [f"{line} at {at:.2f} s" if at > since + NOTICEABLE else line for at, line in lines[:LISTED]]
    more = f", and {len(lines) - LISTED} more" if len(lines) > LISTED else ""
    return (", ".join(shown) or "no starts or exits") + more


def mismatches(mistakes, seen):
    number = first_difference(seen)
    times = times_of(seen.steps)
    library = seen.answers["library"]
    mistake = next((one.id for one in mistakes if read(one.found, seen) is not None), "differs")
    rule = RULES[mistake]
    why = ""
    if mistake.startswith("too-"):
        earlier = [f"{times[one]:g} s" for one in range(1, number) if starts(library.steps[one])]
        limit = "max_restarts={}, max_seconds={:g}".format(*seen.steps[0].limit)
        why = f" ({limit}; earlier restarts at: {', '.join(earlier) or 'none'})"
    yield Mismatch(
        rule,
        listed(library.timed[number]) + why,
        listed(seen.answers["yours"].timed[number]),
    )


def over_time(seen):
    if (number := first_difference(seen)) is None:
        return []
    steps = zip(times_of(seen.steps), seen.steps, seen.answers["yours"].timed, strict=False)
    rows = [
        (at, "✕" if place == number else "·", f"{step} → {listed(lines, at)}")
        for place, (at, step, lines) in enumerate(steps)
    ]
    heading = f"What your supervisor did in each step ({'real' if seen.run.real else 'simulated'})"
    return [Trace(heading, rows, visual=lambda: lifelines(seen, number))]


def lifelines(seen, number):
    """Return two plots of when each process ran, up to the step that differs."""
    from superlearner.views.panels import Band, Plot

    times = times_of(seen.steps)
    start = seen.steps[0]
    names = [*(worker.name for worker in reversed(start.workers)), SUPERVISOR]
    window = []
    if start.limit:
        _, max_seconds = start.limit
        window.append(Band(max(0, times[number] - max_seconds), times[number], "max_seconds"))

    titles = {"library": "Expected: the library's supervisor", "yours": "Observed: your supervisor"}
    last = max((at for log in titles for at, _ in seen.answers[log].timed[number]), default=times[number])
    end = min(times[number + 1], last + 0.5)
    plots = []
    for log, title in titles.items():
        lines = [(0, f"{SUPERVISOR} starts")]
        for step in seen.answers[log].timed[: number + 1]:
            lines += step
        plots.append(Plot(title, series_of(lines, names, end), "time (s)", bands=window, x_range=(0, end)))
    return plots


def series_of(lines, names, end):
    """Return a line for the times at which each process ran, and points for its exits."""
    from superlearner.views.panels import Series

    running = []  # a time of None interrupts the line
    exits = {"clean exit": [], "failure": []}
    for name in names:
        running.append((0, name) if name == SUPERVISOR else (None, name))
        alive = False
        for at, line in lines:
            if not line.startswith(f"{name} "):
                continue
            running.append((at, name))
            alive = " starts" in line
            if not alive:
                running.append((None, name))
                clean = "normal" in line or "shutdown" in line
                exits["clean exit" if clean else "failure"].append((at, name, line))
        if alive:
            running.append((end, name))
        running.append((None, name))

    series = [Series("running", *zip(*running, strict=True), "line", COLORS["running"])]
    for label, found in exits.items():
        if found:
            at, who, notes = zip(*found, strict=True)
            series.append(Series(label, at, who, "points", COLORS[label], notes=notes))
    return series


def simpler(steps):
    """Yield the test without some of its steps or children. The other steps keep their times."""
    start, *later = steps
    for size in (4, 2, 1):
        for first in reversed(range(1, len(steps), size)):
            wait = round(sum(step.wait for step in steps[first - 1 : first + size]), 2)
            yield *steps[: first - 1], replace(steps[first - 1], wait=wait), *steps[first + size :]
    affected = {name for step in later for name in step.names.split()}
    idle = [worker for worker in start.workers if worker.name not in affected]
    for dropped in (idle, *([worker] for worker in idle)):
        if 0 < len(dropped) < len(start.workers):
            yield replace(start, workers=tuple(one for one in start.workers if one not in dropped)), *later


def stage(**options):
    return Exercise(
        script=compare,
        passed=same,
        mismatches=lambda seen: mismatches(options["mistakes"], seen),
        traces=over_time,
        simpler=simpler,
        **options,
    )


# -- The workloads ----------------------------------------------------------------------------------------------------

NAMES = ("prices", "seats", "till", "printer", "mailer")
REASONS = (
    "crash",
    "kill",
    "normal",
    "shutdown",
    ("shutdown", "sold out"),
    ("error", 503),
    "timeout",
    7,
    {"code": 503},
)
#: Failures that resemble a clean exit.
LOOKALIKES = (("normal", "sold out"), ("error", "shutdown"), "shutdown failed")
SHUT_DOWN = Exits(SUPERVISOR, "shutdown")
PARENT_FAILS = Exits(SUPERVISOR, "out of memory")
PLAIN = tuple(map(Worker, NAMES[:3]))
#: Later children need longer to clean up, so they exit first only if the supervisor waits for each.
SLOW = tuple(Worker(name, cleanup=0.02 * place) for place, name in enumerate(NAMES[:3], 1))
STUCK = (SLOW[0], Worker("seats", cleanup=60, shutdown=0.15), Worker("till", cleanup=0.2, shutdown=0.3))
#: Each child cleans up within its own shutdown time, but a shared deadline is too short for two.
PUNCTUAL = tuple(Worker(name, cleanup=0.2, shutdown=0.3) for name in NAMES[:3])
#: Another child dies while the printer is being stopped.
OVERLAP = (
    Start((*SLOW, Worker("printer", cleanup=0.2)), wait=0.2),
    Exits(SUPERVISOR, "shutdown", wait=0.1),
    Exits("seats", "kill"),
)
#: The till needs slightly longer than its shutdown time, so it is killed only if that limit is enforced.
OVERDUE = (*SLOW[:2], Worker("till", cleanup=0.4, shutdown=0.3))


def every_reason(restart, strategy="one_for_one", limit=()):
    """Give each reason a child of its own."""
    reasons = REASONS + LOOKALIKES if restart == "transient" else REASONS
    workers = tuple(Worker(f"job{number}", restart, cleanup=0.01) for number in range(len(reasons)))
    exits = [Exits(worker.name, reason) for worker, reason in zip(workers, reasons, strict=True)]
    return Start(workers, strategy, limit), *exits, SHUT_DOWN


def random_tests(number, strategy="one_for_one", limits=((),)):
    """Yield tests that combine the conditions of the lesson, with children of every restart type."""
    cases = combined(number, stuck=(False, True), together=(False, True), overlap=(False, True), limit=limits)
    rng = random.Random(seeded(number))
    for case in cases:
        types = rng.sample(["permanent", "permanent", "transient", "transient", "temporary"], 5)
        # No sum of these times falls on the start of a step, where the order of events would be ambiguous.
        cleanups = rng.sample([0, 0.013, 0.031, 0.133, 60 if case["stuck"] else 0.047], 5)
        workers = tuple(map(Worker, NAMES, types, cleanups, rng.choices((0.171, 0.263), k=5)))
        steps = []
        for _ in range(6):
            first, second = rng.sample(NAMES, 2)
            if case["together"] and rng.random() < 0.4:
                # Only stage three says in which order to handle two exits.
                pair = (first, second) if case["limit"] else sorted((first, second), key=NAMES.index)
                steps.append(Exits(" ".join(pair), "kill"))
            elif case["overlap"] and rng.random() < 0.4:
                steps += [Exits(first, wait=0.1), Exits(second, "kill", wait=0.9)]
            else:
                steps.append(Exits(first, rng.choice(REASONS), rng.choice((1, 1, 2))))
        end = rng.choice((SHUT_DOWN, PARENT_FAILS))
        if case["limit"] and case["together"]:  # the parent's signal may arrive during a restart
            ends = [Exits(NAMES[0], wait=0.1), replace(end, racing=True)]
        elif case["overlap"]:
            ends = [replace(end, wait=0.1), Exits(rng.choice(NAMES), "kill")]
        else:
            ends = [end]
        yield Start(workers, strategy, case["limit"]), *steps, *ends


def random_stage_one_test(number):
    """Return a test of stage one: permanent children that do not trap exits."""
    rng = random.Random(seeded(number))
    alone = [Exits(rng.choice(NAMES), rng.choice(REASONS), 0.5) for _ in range(8)]
    together = [
        Exits(" ".join(sorted(rng.sample(NAMES, count), key=NAMES.index)), "kill", 0.5) for count in (2, 3)
    ]
    return (
        Start(tuple(map(Worker, NAMES))),
        *rng.sample(alone + together, 10),
        Exits(SUPERVISOR, ("shutdown", "closed")),
    )


def crashes(limit, *waits, names=("seats",)):
    """Crash children in turn under ``rest_for_one``; `waits` are the seconds after each crash."""
    exits = [Exits(names[number % len(names)], wait=wait) for number, wait in enumerate(waits)]
    return Start(SLOW, "rest_for_one", limit), *exits, SHUT_DOWN


def numbered(*tests):
    return dict(enumerate(tests, 1))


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
            "A restarted child has a new pid. Do you link to the new process and keep track of its pid?",
            {"running[start(spec)] = spec": "start(spec)"},
        ),
        Mistake(
            "ignores-parent",
            differs(still_running),
            "The parent told your supervisor to shut down, but it kept running.",
            "Because you trap exits, the parent's signal is only a message. You have to act on it.",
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
            "Review the table of restart types. There are three clean exit reasons, and one of them is a tuple.",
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
            "The parent's signal arrived during a restart, and your supervisor kept running.",
            "While you wait for one child, every other signal must stay in the mailbox, including the parent's.",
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
