"""Runs all work as that of a workflow which began without the edition, under release 0.1.22 or earlier.

No new workflow begins so. The recorded data sets of these releases show that the node marks the real ones.
"""

from typing import Any
from unittest import mock

from outrigger._program.conversation import Request

from outrigger import App, Sandbox


class WithoutEdition(Sandbox):
    def _order(self, new_app: App | None = None, /, **order: Any) -> None:
        def run(request: Request, *more: Any) -> None:
            request.without_edition = True
            if request.workflow:
                request.workflow.edition = None
            App._run(app, request, *more)

        if "start" in order:  # The node then guesses what is compensation, as it did for those.
            order["start"][0]["level"] = 14

        app = new_app or self._app
        with mock.patch.object(app, "_run", run):
            super()._order(new_app, **order)

        for effect in self._last["effects"]:
            effect["without_edition"] = True
