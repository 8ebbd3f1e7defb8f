// Shows a viewer on the whole display, and scales it to fill that.
import { button, setText } from "./elements.js";

export class FullScreen {
  /**
   * @param {() => HTMLElement} root Returns the viewer, which may not exist yet.
   * @param {(message: string) => void} onRefused
   */
  constructor(root, onRefused) {
    this.root = root;
    this.onRefused = onRefused;
    this.button = button("Full screen", () => this.toggle(), { class: "quiet" });
    this.button.hidden = !document.fullscreenEnabled;
  }

  get isOn() {
    return document.fullscreenElement === this.root();
  }

  toggle() {
    if (this.isOn) document.exitFullscreen();
    else
      this.root()
        .requestFullscreen()
        .catch(() => this.onRefused("The browser does not allow full screen here."));
  }

  /**
   * Scale the viewer's content, and label the button. Call it before each layout.
   * @param {HTMLElement} sheet The only child of the viewer.
   * @param {{width: number, height: number}} size The pixels that it needs without scaling.
   */
  fit(sheet, size) {
    const { clientWidth, clientHeight } = this.root();
    const zoom = Math.max(1, Math.min(clientWidth / size.width, clientHeight / size.height));
    sheet.style.zoom = this.isOn ? String(zoom) : "";
    setText(this.button, this.isOn ? "Exit full screen" : "Full screen");
  }
}
