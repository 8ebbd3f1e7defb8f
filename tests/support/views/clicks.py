"""A double click whose outcome does not depend on the machine's speed."""

from typing import Any


def click_twice(page: Any, button: Any, answered: Any) -> None:
    """Click twice as a slow hand does, so that the first click has had its effect before the second."""
    button.hover()
    page.mouse.down()
    page.mouse.up()
    answered.wait_for()
    page.mouse.down(click_count=2)
    page.mouse.up(click_count=2)


def delivered_clicks(page: Any, button: Any) -> int:
    """Double-click a button, and return how many of the clicks reach it, or whatever has taken its place."""
    page.evaluate("""() => {
        if (window.delivered === undefined) document.addEventListener("click", () => window.delivered++, true);
        window.delivered = 0;
    }""")
    button.dblclick()
    return page.evaluate("delivered")
