"""The replay widget: a compact stage, a sequence diagram, and one sentence per step."""

import json
from typing import Any

import traitlets

from superlearner._util.assets import asset
from superlearner.views.live.base import ViewWidget
from superlearner.views.replay.payloads import PackedView, ReplayView
from superlearner.views.replay.saved import saved
from superlearner.views.replay.storyboard import transcript
from superlearner.views.stage import predictions
from superlearner.views.web.saved import packed

#: A view with more characters is sent compressed, since a notebook may save the state of its widgets.
_MAX_PLAIN = 100_000


def _serialized(view: ReplayView, _widget: object) -> ReplayView | PackedView:
    text = json.dumps(view)
    return view if len(text) <= _MAX_PLAIN else {"packed": packed(text)}


class ReplayWidget(ViewWidget):
    """Steps through a `Storyboard.view`. Stepping and playing happen in the browser, and need no kernel."""

    _esm = asset("replay.js")
    _css = asset("replay.css")
    view = traitlets.Dict().tag(sync=True, to_json=_serialized)

    def text(self) -> str:
        """Return the steps as text, with a line for each fold."""
        view: ReplayView = self.view
        return "\n".join(filter(None, [transcript(view), predictions.describe(view.get("predicted", {}))]))

    def _repr_mimebundle_(self, **kwargs: Any) -> tuple[dict[str, Any], dict[str, Any]] | None:
        bundle = super()._repr_mimebundle_(**kwargs)
        return bundle and (bundle[0] | {"text/html": saved(self.view)}, bundle[1])

    def close(self) -> None:
        """Close the widget and its layout. Safe to call twice."""
        if self.comm is not None:
            self.layout.close()
        super().close()
