"""The pictures of the opening tour, which ``docs/tour_picture.py`` records on a real cluster."""

import struct
from pathlib import Path

from superlearner.teaching.site.content_names import digest

ANIMATION = Path(__file__).with_name("tour.webp")
STILL = Path(__file__).with_name("tour_still.png")
_DESCRIPTION = (
    "A ticket hall that saves every two seconds loses its node, and restarts on another from an older checkpoint. "
    "The seats that it has forgotten are sold twice, and turn red."
)


def tour_image(root: str = "") -> str:
    """Return the still as an ``img`` that also names the animation. `root` leads from the page to the site's root."""

    def url(path: Path) -> str:
        return f"{root}static/superlearner/{path.name}?v={digest(path.read_bytes())}"

    width, height = struct.unpack_from(">II", STILL.read_bytes(), 16)  # from the PNG's header
    return (
        f'<img src="{url(STILL)}" data-animation="{url(ANIMATION)}" width="{width}" height="{height}" '
        f'style="max-width: 100%; height: auto" alt="{_DESCRIPTION}">'
    )
