"""A debugger's widget on a plain page, whose buttons reach Python without JupyterLab."""

from typing import Any

from superlearner.views.web.page import document

#: A notebook's pane on a laptop, in pixels.
PANE = {"width": 880, "height": 530}

_MOUNT = """async ([script, style, traits]) => {
    const listeners = {};
    const model = {
        get: (name) => traits[name],
        on: (event, listener) => { listeners[event] = listener; },
        async send(message) {
            const [changed, reply] = await toKernel(message);
            const differs = changed.tail !== traits.tail;
            traits = changed;
            if (differs) listeners["change:tail"]();
            listeners["msg:custom"](reply);
        },
    };
    document.head.append(Object.assign(document.createElement("style"), { textContent: style }));
    document.body.style.padding = 0;
    const module = await import(URL.createObjectURL(new Blob([script], { type: "text/javascript" })));
    module.default().render({ model, el: document.querySelector("main") });
}"""


def mount(page: Any, widget: Any) -> Any:
    """Show a `DebuggerWidget` on a new page, and return its locator."""
    screen = widget.children[0]
    replies = []
    screen.send = replies.append

    def traits() -> dict[str, str]:
        return {"view": screen.view, "tail": screen.tail}

    def to_kernel(message: dict[str, Any]) -> list[Any]:
        screen._handle_custom_msg(message, [])
        return [traits(), replies.pop()]

    page.expose_function("toKernel", to_kernel)
    page.set_content(document("Debugger", ""))
    page.evaluate(_MOUNT, [screen._esm, screen._css, traits()])
    debugger = page.locator(".sl-debugger")
    debugger.locator(".position:has-text('Step'), .outcome").first.wait_for()
    return debugger


def press(debugger: Any, name: str) -> None:
    """Click a button, and wait for its effect."""
    from playwright.sync_api import expect

    debugger.get_by_role("button", name=name).first.click()
    expect(debugger).not_to_have_attribute("aria-busy", "true")
