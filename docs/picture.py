"""What the scripts that record pictures share: `superlearner lab` on a private cluster, in headless Chromium."""

import base64
import io
import json
import os
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import pairwise
from pathlib import Path
from typing import Any, NamedTuple

import nbformat
from PIL import Image
from playwright.sync_api import FloatRect, Page, sync_playwright

from superlearner.teaching.definition.progress_path import PROGRESS_VARIABLE

FRAME_SECONDS = 0.2


class Frame(NamedTuple):
    """One image of the animation, and how long it is shown."""

    image: Image.Image
    seconds: float


@contextmanager
def running_lab(home: Path) -> Iterator[str]:
    """Run `superlearner lab` on the folder ``course``, with all its files in `home`, and yield its URL."""
    course = home / "course"
    (home / "jupyter_server_config.json").write_text(json.dumps({"LabApp": {"expose_app_in_browser": True}}))
    environment = os.environ | {
        **dict.fromkeys(("JUPYTER_CONFIG_DIR", "JUPYTER_DATA_DIR", "IPYTHONDIR"), str(home)),
        PROGRESS_VARIABLE: str(home / "progress.json"),
        "SUPERLEARNER_STATE_DIR": str(home / "state"),
        "SUPERLEARNER_RUNTIME_DIR": str(home / "run"),
    }
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    command = [sys.executable, "-m", "superlearner", "lab", "--no-browser", f"--port={port}", str(course)]
    with subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, text=True) as server:
        try:
            assert server.stdout is not None
            yield next(line.split()[1] for line in server.stdout if line.startswith("JupyterLab: "))
        finally:
            server.terminate()
            server.communicate(timeout=60)


@contextmanager
def jupyterlab(home: Path, *sources: str) -> Iterator[str]:
    """Run `superlearner lab` with all its files in `home`, and yield the URL of a notebook with these cells."""
    course = home / "course"
    course.mkdir()
    cells = [nbformat.v4.new_code_cell(source) for source in (*sources, "\n" * 40)]
    metadata = {"kernelspec": {"name": "python3", "display_name": "Python 3"}}
    nbformat.write(nbformat.v4.new_notebook(cells=cells, metadata=metadata), course / "picture.ipynb")
    with running_lab(home) as url:
        yield url.replace("/lab?", "/lab/tree/picture.ipynb?")


@contextmanager
def new_page(width: int, height: int) -> Iterator[Page]:
    """Open an empty page in headless Chromium."""
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(
            executable_path=shutil.which("chromium"), args=["--no-sandbox", "--disable-gpu"]
        )
        page = browser.new_page(viewport={"width": width, "height": height})
        page.set_default_timeout(90_000)
        yield page
        browser.close()


@contextmanager
def notebook(*sources: str, width: int) -> Iterator[Page]:
    """Open a notebook with these cells in headless Chromium, and wait for its kernel."""
    with (
        tempfile.TemporaryDirectory() as home,
        jupyterlab(Path(home), *sources) as url,
        new_page(width, 1250) as page,
    ):
        page.goto(url)
        session = "window.jupyterapp?.shell.currentWidget?.sessionContext?.session"
        page.wait_for_function(f"{session}?.kernel?.status === 'idle'")
        page.evaluate("jupyterapp.shell.collapseLeft()")
        yield page


@contextmanager
def screencast(page: Page) -> Iterator[dict[float, bytes]]:
    """Collect the page's frames as PNG by Unix time. Screenshots would be too slow to catch the failover."""
    shots: dict[float, bytes] = {}
    devtools = page.context.new_cdp_session(page)

    def receive(frame: dict[str, Any]) -> None:
        if (at := frame["metadata"]["timestamp"]) >= max(shots, default=0) + FRAME_SECONDS:
            shots[at] = base64.b64decode(frame["data"])
        devtools.send("Page.screencastFrameAck", {"sessionId": frame["sessionId"]})

    devtools.on("Page.screencastFrame", receive)
    devtools.send("Page.startScreencast", {"format": "png"})
    yield shots
    devtools.remove_listener("Page.screencastFrame", receive)
    devtools.send("Page.stopScreencast")


def cropped(png: bytes, box: FloatRect) -> Image.Image:
    """Return the part of a screenshot that shows an element."""
    area = (box["x"], box["y"], box["x"] + box["width"], box["y"] + box["height"])
    return Image.open(io.BytesIO(png)).convert("RGB").crop(area)


def frames_of(shots: dict[float, bytes], box: FloatRect) -> list[Frame]:
    """Return an element's frames from a `screencast` that has just ended."""
    return [Frame(cropped(shots[start], box), end - start) for start, end in pairwise([*shots, time.time()])]


def save_webp(frames: list[Frame], picture: Path) -> None:
    """Replace a picture with a long animation."""
    # Unlike Pillow's animated PNG, WebP stores only the pixels that change.
    frames[0].image.save(
        picture,
        save_all=True,
        append_images=[frame.image for frame in frames[1:]],
        duration=[round(1000 * frame.seconds) for frame in frames],
        lossless=True,
        method=4,
        minimize_size=True,
    )


def animate(frames: list[Frame]) -> bytes:
    """Return the frames as an animated PNG. Viewers that cannot animate it show the last frame."""
    width, height = frames[0].image.size
    # An animated PNG has one palette, so all frames are quantized as one image.
    strip = Image.new("RGB", (width, height * len(frames)))
    for index, frame in enumerate(frames):
        strip.paste(frame.image, (0, height * index))
    strip = strip.quantize(256, Image.Quantize.MEDIANCUT)
    images = [strip.crop((0, top, width, top + height)) for top in range(0, strip.height, height)]
    output = io.BytesIO()
    images[-1].save(
        output,
        "PNG",
        save_all=True,
        default_image=True,
        append_images=images,
        duration=[round(1000 * frame.seconds) for frame in frames],
        optimize=True,
    )
    return output.getvalue()


def save(frames: list[Frame], picture: Path, max_bytes: int) -> None:
    """Replace a picture with the animation, unless that is too large."""
    animation = animate(frames)
    if len(animation) > max_bytes:
        sys.exit(
            f"The animation has {len(animation):,} bytes, over the limit of {max_bytes:,}; nothing was written."
        )
    picture.write_bytes(animation)
    print(f"{picture}: {len(frames)} frames, {len(animation) / 1000:.0f} kB")
