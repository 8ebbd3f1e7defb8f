"""Runs the learner's version of each lesson on a simulated cluster, and keeps the outputs."""

import asyncio
import subprocess
import threading
from collections.abc import Callable, Sequence
from concurrent.futures import CancelledError, ThreadPoolExecutor, as_completed
from dataclasses import dataclass, field
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from superlearner.teaching.authoring.dry_run import STEP_LIMIT
from superlearner.teaching.definition.check import Prediction
from superlearner.teaching.definition.course import REAL_ONLY
from superlearner.teaching.definition.lesson import Lesson
from superlearner.teaching.definition.lesson_files import prepare_scratch
from superlearner.teaching.grading.parallel_jobs import jobs_that_fit
from superlearner.teaching.site.reading.outputs import Output
from superlearner.teaching.site.reading.parts import Code, Request, parts_of, starter_check

_EXTENSION = f"%load_ext {__package__}.kernel"
#: The bytes that are set aside for each kernel.
_KERNEL_MEMORY = 512 * 2**20
_MAX_KERNELS = 8
#: Jupyter chooses a kernel's ports before it starts, and the kernel dies if another program takes one meanwhile.
_KERNEL_STARTS = 3
#: Lesson 18 needs HTTP only for its checks, which a page does not run.
_NOT_SIMULATED = REAL_ONLY.keys() - {"18_on_call"}


@dataclass
class Recorded:
    """What one lesson has output."""

    outputs: dict[Code, list[Output]] = field(default_factory=dict)
    #: Why outputs are missing, each with file and line.
    warnings: list[str] = field(default_factory=list)


def record_all(lessons: Sequence[Lesson], progress: Callable[[str], None]) -> dict[str, Recorded]:
    """Record the lessons that can be simulated, several at a time; return the recordings by lesson name."""
    # Here, because loading a lesson's checks is not thread-safe.
    runnable = {lesson: _runnable(lesson) for lesson in lessons if lesson.name not in _NOT_SIMULATED}
    recordings = {}
    stopping = threading.Event()
    with ThreadPoolExecutor(min(jobs_that_fit(memory=_KERNEL_MEMORY), _MAX_KERNELS)) as pool:
        try:
            running = {pool.submit(_record, *job, stopping): job[0].name for job in runnable.items()}
            for done, future in enumerate(as_completed(running), 1):
                recordings[running[future]] = future.result()
                progress(f"Recorded {running[future]} ({done} of {len(running)})")
        finally:
            stopping.set()
            pool.shutdown(cancel_futures=True)
    return recordings


def needs_real(code: Code, lesson_questions: dict[str, Any]) -> bool:
    """Return whether a cell relies on something that is not simulated."""
    return "needs-real" in code.cell.tags or any(
        code.runs_experiment(id)
        for id, question in lesson_questions.items()
        if isinstance(question, Prediction) and question.needs_real
    )


def _runnable(lesson: Lesson) -> list[Code]:
    questions = lesson.questions()
    check = starter_check(lesson)

    def is_recorded(request: Request) -> bool:
        return request.code == check or (request.verb == "drill" and lesson.has_solutions)

    parts = (
        part.code if isinstance(part, Request) and is_recorded(part) else part for part in parts_of(lesson)
    )
    return [part for part in parts if isinstance(part, Code) and not needs_real(part, questions)]


def _record(
    lesson: Lesson, codes: list[Code], stopping: threading.Event, starts: int = _KERNEL_STARTS
) -> Recorded:
    from jupyter_client.kernelspec import KernelSpecManager
    from jupyter_client.manager import AsyncKernelManager
    from nbclient import NotebookClient
    from nbclient.exceptions import CellTimeoutError
    from nbformat.v4 import new_code_cell, new_notebook

    recorded = Recorded()
    if not codes:
        return recorded
    cells = [new_code_cell(source) for source in (_EXTENSION, *(code.source for code in codes))]
    reached: Code | None = None

    def on_cell_start(cell_index: int, **_: Any) -> None:
        nonlocal reached
        if stopping.is_set():
            raise CancelledError
        reached = codes[max(cell_index - 1, 0)]

    # Without kernel folders, the kernel is this Python, whichever kernels the user has installed.
    manager = AsyncKernelManager(kernel_spec_manager=KernelSpecManager(kernel_dirs=[]))
    client = NotebookClient(
        new_notebook(cells=cells),
        km=manager,
        timeout=int(STEP_LIMIT),
        startup_timeout=int(STEP_LIMIT),
        allow_errors=True,
        coalesce_streams=True,
        store_widget_state=False,
        shutdown_kernel="immediate",
        on_cell_start=on_cell_start,
    )
    # On Windows, a killed kernel may hold its files a little longer.
    with TemporaryDirectory(prefix="superlearner-record-", ignore_cleanup_errors=True) as scratch:
        work = Path(scratch) / "notebooks"
        environment = prepare_scratch(lesson, work) | {"IPYTHONDIR": str(Path(scratch) / "ipython")}
        silent = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
        try:
            # ZeroMQ warns about the event loop that is the default on Windows.
            with asyncio.Runner(loop_factory=asyncio.SelectorEventLoop) as runner:
                # Started first: if that fails within `async_execute`, a traceback is printed at exit.
                runner.run(client.async_start_new_kernel(cwd=str(work), env=environment, **silent))
                runner.run(client.async_start_new_kernel_client())
                runner.run(client.async_execute(cleanup_kc=True))
        except (CellTimeoutError, RuntimeError) as error:  # the latter: the kernel has died
            if reached is None and starts > 1 and not stopping.is_set():
                return _record(lesson, codes, stopping, starts - 1)
            reason = f"it took more than {STEP_LIMIT:g} s" if isinstance(error, CellTimeoutError) else error
            place = f"{lesson.name}/lesson.md:{(reached or codes[0]).cell.line}"
            recorded.warnings.append(f"{place}: the page has no outputs from this cell on: {reason}.")
    if failures := [output for output in cells[0].outputs if output["output_type"] == "error"]:
        return Recorded(warnings=[f"{lesson.name}: the page has no outputs: {failures[0]['evalue']}"])
    for code, cell in zip(codes, cells[1:], strict=True):
        _keep(recorded, lesson, code, cell.outputs)
    return recorded


def _keep(recorded: Recorded, lesson: Lesson, code: Code, outputs: list[Output]) -> None:
    error = next((output for output in outputs if output["output_type"] == "error"), None)
    if error is None or "raises-exception" in code.cell.tags:
        recorded.outputs[code] = outputs
    else:
        recorded.warnings.append(
            f"{lesson.name}/lesson.md:{code.cell.line}: the page omits this cell's output, because with the "
            f"starters it raises {error['ename']}: {error['evalue']}"
        )
