"""The end of "Build a service": the finale on a real cluster, and the project that the learner takes home."""

import base64
import io
import os
import re
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest

import superlearner as sl
from superlearner.teaching import Lesson, Progress, Questions
from superlearner.teaching.content.ticket_service import opening_night, take_it_with_you
from superlearner.teaching.content.ticket_service import project as project_module
from superlearner.teaching.content.ticket_service.finale import verdict
from superlearner.teaching.content.ticket_service.project import Project
from superlearner.teaching.content.ticket_service.sale import Books
from superlearner.teaching.definition.exercise_script import run_source, standalone
from superlearner.teaching.definition.lesson import find_lesson
from superlearner.teaching.learner.checked_code import CheckedCode
from superlearner.testing import VirtualCluster
from tests.support.cluster.signal_kit import until as wait_until
from tests.support.teaching.judge_solution import LESSONS, SOLUTIONS

LESSON = find_lesson("build_a_service", LESSONS)
OWN_WALLETS = (SOLUTIONS / LESSON.name / "wallets" / "correct_ledger_of_entries.py").read_text("utf-8")


@pytest.fixture
def q(tmp_path):
    return Questions(LESSON, Progress(tmp_path / "progress.json"))


def keep(q, exercise, source, outcome="passed"):
    CheckedCode(q._context.progress).keep(LESSON.name, exercise, outcome, source)


@pytest.mark.slow
@pytest.mark.timeout(600)
def test_the_project_has_the_passed_code_runs_twice_and_passes_its_tests(q, tmp_path):
    keep(q, "wallets", OWN_WALLETS)
    keep(q, "wallets", "class Wallet: 'a later attempt'", "wrong")
    keep(q, "hall", "class Hall: 'an attempt'", "wrong")
    folder = take_it_with_you(q).save(tmp_path / "shop")

    shop = (folder / "shop.py").read_text("utf-8")
    assert f"# Stage 3, pay exactly once: your code.\n{OWN_WALLETS}" in shop
    assert shop.count("the course's worked solution") == 3
    assert "attempt" not in shop
    assert not any("teaching" in path.read_text("utf-8") for path in folder.iterdir())

    def run(*arguments):
        environment = {name: value for name, value in os.environ.items() if not name.startswith("PYTEST")}
        done = subprocess.run(
            [sys.executable, *arguments],
            cwd=folder,
            env=environment,
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    promised = re.findall(r"^python run.py +# (.*)", (folder / "README.md").read_text("utf-8"), re.MULTILINE)
    assert [run("run.py").strip(), run("run.py").strip()] == promised
    assert "2 passed" in run("-m", "pytest", "-q", "-p", "no:cacheprovider")


@pytest.mark.parametrize(
    ("addition", "said"),
    [
        (
            "def later():\n    return asyncio.sleep(FEE)",
            "Stage 3 uses FEE, asyncio, which only the notebook has.",
        ),
        ('q.check("wallets", open_wallets)', "Stage 3 uses q, which only the notebook has."),
        ("TOKEN = 'secret'", "Stage 3 comes with the line `TOKEN = 'secret'`"),
        ("open('notes.txt', 'w')", "Stage 3 comes with the line `open('notes.txt', 'w')`"),
        ("from superlearner.teaching import Trial", "Stage 3 imports from the course."),
    ],
)
def test_what_a_stage_lacks_outside_the_notebook_is_named(q, addition, said):
    keep(q, "wallets", f"{OWN_WALLETS}\n{addition}")
    note = take_it_with_you(q)
    assert not isinstance(note, Project)
    assert said in note.text


@pytest.mark.slow
def test_a_project_that_fails_its_tests_is_not_offered(q):
    keep(q, "wallets", LESSON.solution("wallets").replace("self.balance -= price", "pass"))
    assert "fail the project's tests" in take_it_with_you(q).text
    assert "shop" not in sys.modules


@pytest.mark.slow
def test_the_project_uses_the_names_that_the_learner_has_chosen(q):
    keep(q, "hall", LESSON.solution("hall").replace("open_hall", "my_hall"))
    keep(q, "repair", LESSON.solution("repair").replace("Till", "FixedTill"))
    project = take_it_with_you(q)
    assert isinstance(project, Project), project.text
    assert "from shop import FixedTill, open_carts, my_hall, open_wallets" in project.files["run.py"]


def test_the_project_deploys_the_fixed_subclass_and_not_its_base(q, monkeypatch):
    monkeypatch.setattr(project_module, "_failure", lambda _files: "")
    solution = LESSON.solution("repair").replace("reload(Till)", "reload(FixedTill)")
    keep(q, "repair", f"{solution}\nclass FixedTill(Till): pass\nclass Unused(Till): pass")
    assert "cluster.actor(FixedTill, hall" in take_it_with_you(q).files["run.py"]


def test_a_withheld_solution_stays_out_of_the_project(q, monkeypatch):
    monkeypatch.setattr(Lesson, "has_solutions", False)
    keep(q, "wallets", OWN_WALLETS)
    text = take_it_with_you(q).text
    assert re.findall(r"Stage (\d), .*has not passed", text) == ["1", "2", "4"]


def test_saving_overwrites_nothing(tmp_path):
    (tmp_path / "shop").mkdir()
    (tmp_path / "shop_2").write_text("a file")
    assert Project({"shop.py": "new"}, []).save(tmp_path / "shop") == tmp_path / "shop_3"
    assert list((tmp_path / "shop").iterdir()) == []
    assert (tmp_path / "shop_2").read_text() == "a file"


@pytest.mark.parametrize("is_binder", [False, True])
def test_the_project_is_a_download_and_only_that_on_binder(is_binder, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(project_module, "on_binder", lambda: is_binder)
    _, row, status = Project({"shop.py": "code"}, [])._panel().children
    *buttons, link = row.children
    content = base64.b64decode(re.search(r'base64,([^"]*)', link.value)[1])
    assert zipfile.ZipFile(io.BytesIO(content)).read("ticket_shop/shop.py") == b"code"
    assert len(buttons) == (0 if is_binder else 1)
    for button in buttons:
        button.click()
        assert Path("ticket_shop/shop.py").read_text() == "code"
        assert "Saved in" in status.value


def worked_service():
    names = run_source(standalone(LESSON, "repair"), "<the worked service>")
    return [names[name] for name in ("open_hall", "open_carts", "open_wallets", "FridayTill", "repair")]


def test_the_finale_does_not_pretend_to_run_on_a_simulated_cluster():
    with VirtualCluster() as cluster:
        assert "the cluster here is simulated" in opening_night(cluster, "x", *worked_service()).text
        assert not cluster.sandboxes()


def test_money_that_was_created_does_not_balance():
    assert verdict(Books(50_000, 30, ())) == "The books do not balance: 30 is left over."


@pytest.mark.full
@pytest.mark.timeout(600)
def test_the_books_balance_after_the_repair_and_every_fault(q):
    with sl.Cluster(nodes=3) as cluster:
        night = opening_night(cluster, q.sandbox, *worked_service())

        def press(label, until):
            night.make(label)
            assert until in night.run.news

        def wait_for(condition):
            wait_until(lambda: night.make(0.2) or condition(), 90)

        with night:
            night.open()
            wait_for(lambda: "is missing. The till has" in night.text())
            press("Deploy your repair", until="The till was repaired.")
            press("Freeze the till", until="was frozen")
            wait_for(lambda: any(pending > 1 for _, pending in list(night.run.facts["samples"].values())))
            press("Kill the wallets", until="were killed")
            press("Migrate the hall", until="The hall migrated")
            press("Kill the till's node", until="was killed")
            q.clean_up(cluster)
            assert "The books balance" in night.text()
            wait_until(lambda: night.chart.plots and len(night.chart.plots[0].bands) == 5, 90)
        audits = night.run.facts["audits"]
        assert audits[max(audits)].takings > 0
        assert not cluster.sandboxes()
        bands = night.chart.plots[0].bands
        assert len({band.label for band in bands}) == len({band.color for band in bands}) == 5


@pytest.mark.parametrize(
    ("line", "is_needed"),
    [
        ("PRICE = int(os.environ.get('PRICE', 5))", True),
        ("PRICE: int = 5", True),
        ("TOKEN = 'secret'", False),
        ("TOKEN = os.environ.get('TOKEN', 'secret')", False),
        ("TOKEN: str = str(PRICE) + 'secret'", False),
        ("os.environ['TOKEN'] = 'secret'", False),
        ("price.token = 'secret'", False),
        ("price('secret')", False),
    ],
)
def test_only_a_line_that_defines_what_the_project_reads_is_exported(line, is_needed):
    source = f"import os\nPRICE = 1\ndef price(): return PRICE, os\n{line}"
    stage = project_module.Stage(1, "the hall", source, is_own=True, defines="price")
    refusals = [problem for problem in project_module._missing([stage]) if "does not need" in problem]
    assert len(refusals) == (0 if is_needed else 1)
