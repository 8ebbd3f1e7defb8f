"""The puzzles of "Break it" and "Classic problems": their pars, their fixes, and what solving one records."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

pytest.importorskip("anywidget")

from superlearner.teaching import Progress, Questions
from superlearner.teaching.definition.lesson import Lesson
from superlearner.teaching.ui.course_map import CourseMap
from superlearner.teaching.ui.puzzle import network_of
from superlearner.testing import explore
from superlearner.testing.network.run import NetworkRun

pytestmark = pytest.mark.slow

LESSON = Lesson(Path(__file__).parents[3] / "lessons/break_it")
CLASSICS = Lesson(LESSON.folder.with_name("classics"))
PUZZLES = LESSON.questions() | CLASSICS.questions()
LESSON_OF = {puzzle: lesson for lesson in (LESSON, CLASSICS) for puzzle in lesson.questions()}
FIXABLE = [puzzle for puzzle in PUZZLES.values() if puzzle.fix]
IMPOSSIBLE = [PUZZLES[id] for id in ("two_generals", "flp", "traitor")]
each_fixable_puzzle = pytest.mark.parametrize("puzzle", FIXABLE, ids=lambda puzzle: puzzle.id)
each_puzzle = pytest.mark.parametrize("puzzle", PUZZLES.values(), ids=list(PUZZLES))
LOST_RECEIPT = (
    PUZZLES["retry"].solution[0],
    "Drop: 'receipt' from bank to phone",
    *PUZZLES["retry"].solution[1:],
)


class Player:
    """Presses a puzzle's buttons by their accessible names, with the messages that the page sends."""

    def __init__(self, puzzle, progress):
        self.q = Questions(LESSON_OF[puzzle], progress)
        debugger, self._text = self.q.puzzle(puzzle).widget.children
        self._debugger = debugger
        (self._screen,), self._replies = debugger.children, []
        self._screen.send = self._replies.append

    @property
    def view(self):
        view, tail = json.loads(self._screen.view), json.loads(self._screen.tail)
        return tail | {key: view[key] + tail[key] for key in ("steps", "messages")}

    @property
    def run(self):
        return self._debugger._controls.run

    @property
    def banner(self):
        return " ".join(text for _, text in self.view["actions"]["banner"])

    @property
    def text(self):
        return self._text.outputs[0]["data"]["text/markdown"]

    def buttons(self):
        view = self.view
        offers = view["actions"]
        gone = {step["message"] for step in view["steps"] if step["kind"] in ("deliver", "drop")}
        found = {label: (action, []) for action, label in {"undo": "Undo", **offers["tools"]}.items()}
        for name in view["lanes"]:
            found[f"Time out: {name}"], found[f"Restart: {name}"] = ("timeout", [name]), ("restart", [name])
            for word in offers["requests"].get(name, ()):
                found[f"{word.capitalize()}: {name}"] = "request", [name, word]
        for message in view["messages"]:
            for action in () if message["id"] in gone else ("deliver", "drop", "duplicate"):
                subject = "{text} from {source} to {target}".format(**message)
                found[f"{action.capitalize()}: {subject}"] = action, [message["id"]]
        return found

    def press(self, *names):
        """Return the error of the last button; the others must have none."""
        error = ""
        for name in names:
            assert not error
            action, arguments = self.buttons()[name]
            message = {"action": action, "arguments": arguments, "step": len(self.view["steps"]) - 1}
            self._screen._handle_custom_msg(message, [])
            error = self._replies.pop()["error"]
        return error


@pytest.fixture
def progress(tmp_path):
    return Progress(tmp_path / "progress.json")


@each_fixable_puzzle
def test_par_solution_breaks_only_the_faulty_version(puzzle, progress):
    player = Player(puzzle.id, progress)
    assert ("The fix" in player.text, "Try the fix" in player.buttons()) == (False, False)
    assert not player.press(*puzzle.solution)
    assert player.view["violation"]["property"] == network_of(puzzle).always[0].__name__
    assert f"Solved in {puzzle.par} steps. That is par." in player.banner
    assert progress.entry(LESSON_OF[puzzle.id].name, puzzle.id).best_steps == puzzle.par
    assert all(part in player.text for part in (puzzle.why, "\n+ ", puzzle.incident, "](https://"))
    assert all(wrong in puzzle.source() for wrong in puzzle.fix)
    assert not player.press("Try the fix")
    assert (player.view["violation"], "fixed protocol" in player.banner) == (None, True)


def test_the_fix_replays_the_winning_steps_after_starting_again(progress):
    player = Player("retry", progress)
    player.press(*PUZZLES["retry"].solution, "Try the fix")
    replayed = player.run.script
    assert not player.press("Start again", "Try the fix")
    assert player.run.script == replayed
    assert player.run.steps
    assert "has survived" in player.banner

    later = Player("retry", progress)
    assert not later.press("Try the fix")
    assert ("fixed protocol" in later.banner, "survived" in later.banner) == (True, False)


@each_puzzle
def test_every_step_is_drawn_and_the_offending_cells_are_marked(puzzle, progress):
    player = Player(puzzle.id, progress)
    player.press(*puzzle.solution)
    broken = player.run.trace
    drawn = {(row.label, column) for row in broken.frames[-1].picture for column in row.cells}
    assert drawn & set(player.run.violation.look)
    fixed = NetworkRun(network_of(puzzle, fixed=True), player.run.seed, player.run.script).trace
    for frame in (*broken.frames, *fixed.frames):
        assert frame.picture, frame.picture_error


@each_fixable_puzzle
def test_a_short_search_finds_nothing_in_the_fixed_version(puzzle):
    explore(network_of(puzzle, fixed=True), runs=5, seed=0).assert_ok()


@each_fixable_puzzle
@pytest.mark.full
def test_search_neither_beats_par_nor_breaks_fixed_version(puzzle):
    runs = {"deposed": 200, "recount": 1000, "lock": 2000, "paxos": 500}.get(puzzle.id, 100)
    steps = explore(network_of(puzzle), runs=runs, seed=0).counterexample.run.steps
    # A search delivers a message again in one step; with buttons, it has to be duplicated first.
    delivered = [step.detail for step in steps if step.kind == "deliver"]
    assert len(steps) + len(delivered) - len(set(delivered)) >= puzzle.par
    explore(network_of(puzzle, fixed=True), runs=runs, seed=0).assert_ok()


@pytest.mark.parametrize("puzzle", IMPOSSIBLE, ids=lambda puzzle: puzzle.id)
def test_an_impossibility_result_is_explained_and_has_no_fix(puzzle, progress):
    player = Player(puzzle.id, progress)
    assert puzzle.why not in player.text
    assert not player.press(*puzzle.solution)
    assert player.view["violation"]["property"] == network_of(puzzle).always[0].__name__
    assert progress.entry(CLASSICS.name, puzzle.id).best_steps == puzzle.par
    assert puzzle.why in player.text
    assert "The fix" not in player.text
    assert "Try the fix" not in player.buttons()


def test_flp_is_played_on_the_fixed_paxos():
    member = PUZZLES["flp"].source().partition("def lowered")[0]
    assert PUZZLES["paxos"].source(fixed=True).startswith(member)


def test_the_flp_loop_can_be_repeated_with_higher_ballots(progress):
    player = Player("flp", progress)
    player.press(*PUZZLES["flp"].solution)
    start = player.run.script[:2]
    run = NetworkRun(replace(network_of(PUZZLES["flp"]), always=()), 0, start)
    for lap in range(1, 6):
        waiting = {message.id for message in run.in_flight}
        for name in PUZZLES["flp"].solution[2:]:
            if name.startswith("Time out"):
                run.timeout(name.split()[-1])
            else:
                *_, source, _, target = name.split()
                run.deliver(
                    next(one for one in run.in_flight if (one.source, one.target) == (source, target))
                )
        assert waiting.isdisjoint(message.id for message in run.in_flight)
        assert len(run.in_flight) == 4
        assert [node["promised"] for node in run.states.values()] == [2 * lap + 1, 2 * lap, 2 * lap + 2]
        assert not any(node["accepted"] or node["decided"] for node in run.states.values())


def test_withholding_messages_is_not_a_fair_loop():
    run = network_of(PUZZLES["flp"]).run()
    for _ in range(5):
        run.timeout("alpha")
        run.timeout("gamma")
    assert run.violation is None


def test_a_loop_in_which_a_timer_never_fires_is_not_fair():
    run = network_of(PUZZLES["flp"]).run()
    for _ in range(5):
        run.timeout("alpha")
        for message in run.in_flight:
            run.deliver(message)
    assert not any(node["decided"] for node in run.states.values())
    assert run.violation is None


def test_a_lieutenant_cannot_tell_who_the_traitor_is():
    def state_of(lieutenant, *requests):
        run = replace(network_of(PUZZLES["traitor"]), always=()).run()
        for request in requests:
            run.request(*request)
        run.sleep(1)
        return run.states[lieutenant]

    lying_commander = ("commander", "lie")
    assert state_of("east", ("west", "lie"), ("commander", "attack")) == state_of("east", lying_commander)
    assert state_of("west", ("east", "lie"), ("commander", "retreat")) == state_of("west", lying_commander)


def test_a_fault_that_the_puzzle_does_not_allow_is_refused(progress):
    player = Player("retry", progress)
    assert "does not allow 'duplicate'" in player.press("Duplicate: 'pay $20' from phone to bank")
    assert len(player.view["steps"]) == 1


def test_hints_lead_to_the_solution_and_are_recorded(progress):
    player, puzzle = Player("retry", progress), PUZZLES["retry"]
    for hint in puzzle.hints:
        player.press("Hint")
        assert hint in player.banner
    assert not progress.entry(LESSON.name, "retry").revealed
    player.press("Show a solution")
    assert all(step in player.banner for step in puzzle.solution)
    entry = progress.entry(LESSON.name, "retry")
    assert (entry.hints, entry.revealed, entry.outcome) == (2, True, "not tried")


def test_the_best_run_is_kept(progress):
    player = Player("retry", progress)
    player.press(*LOST_RECEIPT)
    assert "Solved in 4 steps. Par is 3." in player.banner
    player.press(
        "Start again", *PUZZLES["retry"].solution, "Start again", *LOST_RECEIPT, "Start again", "Undo"
    )
    assert progress.entry(LESSON.name, "retry").tries == 3
    later = Player("retry", progress)
    assert ("Your best is 3." in later.banner, "The fix" in later.text) == (True, True)
    assert "done in 3 steps (par 3): Charged twice" in later.q.progress().text


@pytest.mark.parametrize("file", ["progress.csv", "progress.json"])
def test_an_import_keeps_the_fewer_steps(file, progress, tmp_path):
    here = Progress(tmp_path / "here.json")
    for puzzle, exported, own in (("retry", 3, 5), ("erased", 9, 6)):
        progress.solved(LESSON.name, puzzle, exported)
        here.solved(LESSON.name, puzzle, own)
    progress.solved(LESSON.name, "lock", 12)
    CourseMap([LESSON], progress).to_csv(tmp_path / "progress.csv")
    assert CourseMap([LESSON], here).load(tmp_path / file) == 3
    best = {id: entry.best_steps for id, entry in here.entries(LESSON.name).items()}
    assert best == {"retry": 3, "erased": 6, "lock": 12}
