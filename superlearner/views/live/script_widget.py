"""The base of every widget that runs a script of ours in the page."""

from typing import Any
from uuid import uuid4

import anywidget
import traitlets

from superlearner.views.live.page_messages import isolate


class ScriptWidget(anywidget.AnyWidget):  # type: ignore[misc]
    """The script's ``initialize`` must call ``frontend/shared/late_start.js``."""

    #: The model's own id. anywidget gives a script only a proxy of the model.
    key = traitlets.Unicode().tag(sync=True)

    def __init__(self, **traits: Any) -> None:
        key = uuid4().hex
        super().__init__(**traits | {"model_id": key, "key": key})
        isolate(self)
