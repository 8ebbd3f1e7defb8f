"""Checks of WCAG 2.2 AA in a browser: axe-core, and what it cannot judge."""

from typing import Any

THEMES = ("light", "dark")
#: A window of 1280 by 1024 pixels at 400 %.
ZOOMED = {"width": 320, "height": 256}

_AXE = """async (selector) => {
    const { violations } = await axe.run(selector, {
        runOnly: ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa"],
        resultTypes: ["violations"],
        iframes: false,
    });
    return violations.flatMap(({ id, nodes }) =>
        nodes.map((node) => `${id}: ${node.html.slice(0, 120)} ${node.any[0]?.message ?? ""}`));
}"""

#: axe-core passes over text in SVG, in an image role, or beside a pseudo-element. This paints what lies behind it.
_FAINT_LABELS = """(selector) => {
    const pen = new OffscreenCanvas(1, 1).getContext("2d", { willReadFrequently: true });
    const paint = (fillStyle, globalAlpha = 1) => Object.assign(pen, { fillStyle, globalAlpha }).fillRect(0, 0, 1, 1);
    const luminance = () => {
        const linear = (value) => (value <= 0.04045 ? value / 12.92 : ((value + 0.055) / 1.055) ** 2.4);
        const [red, green, blue] = [...pen.getImageData(0, 0, 1, 1).data].map((value) => linear(value / 255));
        return 0.2126 * red + 0.7152 * green + 0.0722 * blue + 0.05;
    };
    const styles = (element) => (element ? [...styles(element.parentElement), getComputedStyle(element)] : []);
    const opacity = (element) => styles(element).reduce((product, style) => product * style.opacity, 1);
    const isBehind = (shape, label) => {
        const { x, y, width, height } = label.getBoundingClientRect();
        const box = shape.getBoundingClientRect();
        return shape.compareDocumentPosition(label) & Node.DOCUMENT_POSITION_FOLLOWING
            && box.left < x + width / 2 && x + width / 2 < box.right
            && box.top < y + height / 2 && y + height / 2 < box.bottom;
    };
    const labels = `:is(${selector}) :is(svg text, .protocol-scene :is(b, small, span, del))`;
    return [...document.querySelectorAll(labels)].flatMap((label) => {
        if (!label.textContent.trim() || !label.checkVisibility()) return [];
        paint("white");
        for (const style of styles(label)) paint(style.backgroundColor);
        for (const shape of label.ownerSVGElement?.querySelectorAll("rect, circle") ?? []) {
            if (label.matches(".halo") || !isBehind(shape, label)) continue;
            const { fill, fillOpacity } = getComputedStyle(shape);
            if (CSS.supports("color", fill)) paint(fill, fillOpacity * opacity(shape));
        }
        const background = luminance();
        paint(getComputedStyle(label)[label.ownerSVGElement ? "fill" : "color"], opacity(label));
        const ratio = Math.max(background / luminance(), luminance() / background);
        return ratio < 4.5 ? `label contrast of ${ratio.toFixed(2)}: ${label.outerHTML.slice(0, 120)}` : [];
    });
}"""

#: The focused element, in the page or its frame, and whether part of it is in the window and not covered.
_FOCUS = """async () => {
    for (let still = 0, before; still < 2; still = before === scrollY ? still + 1 : 0) {
        before = scrollY;
        await new Promise(requestAnimationFrame);
    }
    const outer = document.activeElement;
    const focused = outer.contentDocument?.activeElement ?? outer;
    const origin = focused === outer ? { x: 0, y: 0 } : outer.getBoundingClientRect();
    // A sandbox's processes are drawn on top of its box.
    const own = focused.matches(".sandbox > [data-epoch]") ? focused.parentNode : focused;
    const isVisible = [...focused.getClientRects()].some((box) => {
        const [left, right] = [Math.max(box.left, -origin.x), Math.min(box.right, innerWidth - origin.x)];
        const [top, bottom] = [Math.max(box.top, -origin.y), Math.min(box.bottom, innerHeight - origin.y)];
        const hit = focused.ownerDocument.elementFromPoint((left + right) / 2, (top + bottom) / 2);
        return left < right && top < bottom && (own.contains(hit) || hit?.contains(focused));
    });
    return outer === document.body ? null : [focused.outerHTML.slice(0, 120), Boolean(isVisible)];
}"""


def violations(page: Any, selector: str = "html") -> list[str]:
    """Return the violations in part of a page, and in that part of each of its frames."""
    from axe_playwright_python.sync_playwright import Axe

    found = []
    for frame in page.frames:
        if not frame.evaluate("'axe' in window"):
            frame.evaluate(Axe().axe_script)
        found += frame.evaluate(_AXE, selector) + frame.evaluate(_FAINT_LABELS, selector)
    return found


def violations_in_both_themes(page: Any) -> list[str]:
    """Return the violations of a page that follows the system's theme."""
    found = []
    for theme in THEMES:
        page.emulate_media(color_scheme=theme)
        page.wait_for_selector(f"[data-jp-theme-light={str(theme == 'light').lower()}]", state="attached")
        page.evaluate("document.getAnimations().forEach((animation) => animation.cancel())")
        found += [f"{theme}: {violation}" for violation in violations(page)]
    return found


def focus_is_visible(page: Any) -> bool:
    focus = page.evaluate(_FOCUS)
    return bool(focus and focus[1])


def hidden_tab_stops(page: Any, most: int = 200) -> list[str]:
    """Press Tab until the focus leaves the page, and return the elements that had it while they were not visible."""
    stops = []
    for _ in range(most):
        page.keyboard.press("Tab")
        page.evaluate("document.getAnimations().forEach((animation) => animation.cancel())")
        if (focus := page.evaluate(_FOCUS)) is None:
            break
        stops.append(focus)
    assert stops, "Tab reached nothing."
    return [element for element, is_visible in stops if not is_visible]
