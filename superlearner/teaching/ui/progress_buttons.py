"""The course map as a widget, with buttons that download and import progress."""

from collections.abc import Callable
from typing import Any

import ipywidgets
import traitlets

from superlearner._util.assets import asset
from superlearner.teaching.ui.choices import as_outputs, output_widget
from superlearner.teaching.ui.replay import replace_widget
from superlearner.views.live.script_widget import ScriptWidget
from superlearner.views.text.error_text import explain


class DownloadButton(ScriptWidget):
    """A button that saves a text file, whose content it gets from the kernel when it is pressed."""

    _esm = asset("download.js")
    description = traitlets.Unicode().tag(sync=True)

    def __init__(self, description: str, name: str, content: Callable[[], str]) -> None:
        super().__init__(description=description)
        self.on_msg(
            lambda _widget, view, _buffers: self.send({"view": view, "name": name, "text": content()})
        )


def progress_buttons(
    table: Callable[[], str], export: Callable[[], str], load: Callable[[bytes], int]
) -> Any:
    """Return the HTML `table` with the two buttons below it; an import refreshes the table."""
    # Unlike an HTML widget, an Output lets JupyterLab resolve the links to the lessons.
    shown = output_widget({"text/html": table()})
    status = ipywidgets.Label()
    upload = ipywidgets.FileUpload(
        description="Import progress", accept=".csv,.json", layout={"width": "auto"}
    )

    def uploaded(change: Any) -> None:
        for file in change.new:
            try:
                status.value = f"Imported {file.name}: {load(bytes(file.content))} done."
            except Exception as error:  # a callback's exception would only reach the log console
                status.value = explain(error)
            shown.outputs = as_outputs({"text/html": table()})

    upload.observe(uploaded, "value")
    buttons = ipywidgets.HBox([DownloadButton("Download progress", "progress.csv", export), upload])
    return replace_widget("course map", ipywidgets.VBox([shown, buttons, status]))
