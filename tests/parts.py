"""Divides the tests that the standard CI run leaves out into parts of at most 30 minutes on two cores.

``pytest -p parts --part NAME`` runs one part, and ``python tests/parts.py`` lists their names.
"""

CORPUS = "tests/teaching/test_solution_corpus.py"
IN_PYODIDE = "tests/teaching/test_site.py::test_a_solved_lesson_passes_everything_that_can_be_simulated"

#: Prefixes of test ids. A test belongs to the part with its longest prefix, so every test belongs to exactly one.
PARTS = {
    "cluster": ["tests/cluster/", "tests/sandbox/"],
    "monitoring": ["tests/cluster/monitoring/test_documented_signals.py"],
    "reloads": ["tests/sandbox/test_reload_rule.py"],
    "deployments": [
        "tests/cluster/dask_clusters/test_external_clusters.py",
        "tests/cluster/dask_clusters/test_networks.py",
        "tests/cluster/dask_clusters/test_slurm.py",
        "tests/cluster/dask_clusters/test_soak.py",
        "tests/cluster/dask_clusters/test_unreachable_workers.py",
    ],
    "jupyterhub": ["tests/project/test_jupyterhub.py"],
    "simulator": ["tests/testing/", "tests/core/", "tests/otp/"],
    "released": ["tests/released/"],
    "released-solutions": ["tests/released/test_released_notebooks.py::test_released_notebook_passes"],
    "teaching": ["tests/teaching/"],
    "marking": [
        f"tests/teaching/test_{name}.py"
        for name in ("autograder", "class_grading", "graded_notebooks", "submissions", "without_solutions")
    ],
    "notebooks": ["tests/teaching/test_lessons_run.py"],
    "cell-order": ["tests/teaching/test_lessons_run.py::test_verdict_is_correct_in_any_cell_order"],
    "browsers": ["tests/teaching/test_other_browsers.py"],
    "accessibility": ["tests/teaching/test_site_accessibility.py", "tests/views/test_viewers.py"],
    "keyboard": ["tests/teaching/test_site_accessibility.py::test_a_puzzle_is_won"],
    "site": ["tests/teaching/test_returning_learners.py", "tests/teaching/test_site.py"],
    "site-lessons": [IN_PYODIDE],
    "site-protocols": [f"{IN_PYODIDE}[{start}" for start in ("2", "design")],
    "verdicts": ["tests/teaching/test_lessons_in_a_browser.py", "tests/teaching/test_lesson_self_checks.py"],
    "corpus": [CORPUS],
    "protocols": [
        f"{CORPUS}::test_a_solution_gets_the_verdict_in_its_name[{start}" for start in ("2", "design")
    ],
    "seeds": [f"{CORPUS}::test_a_correct_protocol", f"{CORPUS}::test_a_wrong_protocol"],
    "mutants": [f"{CORPUS}::test_a_mutant"],
    "designs": ["tests/teaching/test_design_problems.py"],
    "rules": ["tests/teaching/test_stated_rules.py"],
    "windows": ["tests/systems/"],
    "interfaces": ["tests/"],
}


def part_of(test_id):
    matches = {prefix: name for name in PARTS for prefix in PARTS[name] if test_id.startswith(prefix)}
    return matches[max(matches, key=len)]


def pytest_addoption(parser):
    parser.addoption("--part", choices=list(PARTS), help="run this part of the full and network tests")


def pytest_configure(config):
    if part := config.getoption("part"):
        config.option.markexpr = "full or network"
        config.args = list(dict.fromkeys(prefix.partition("::")[0] for prefix in PARTS[part]))


def pytest_collection_modifyitems(config, items):
    if part := config.getoption("part"):
        items[:] = [item for item in items if part_of(item.nodeid) == part]


if __name__ == "__main__":
    print(*PARTS, sep="\n")  # noqa: T201
