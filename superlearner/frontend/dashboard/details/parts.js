// Small elements that several parts of the panel use.
import { html } from "../../shared/elements.js";

/** @param {string} [text] */
export const note = (text) => (text ? html("p", { class: "soft" }, text) : "");

/** Labelled values; empty ones are left out. @param {[string, string][]} rows */
export function facts(rows) {
  const filled = rows.filter(([, text]) => text);
  return html("dl", {}, ...filled.flatMap(([label, text]) => [html("dt", {}, label), html("dd", {}, text)]));
}

/**
 * The default button of a form. It acts on its click, which Enter in a field also causes: in a sandboxed frame, such
 * as JupyterLab's tab, a form gets no submit event.
 * @type {(label: string, submit: () => unknown) => HTMLButtonElement}
 */
export function submitButton(label, submit) {
  const element = html("button", { class: "primary" }, label);
  element.addEventListener("click", (event) => {
    event.preventDefault();
    if (element.ariaDisabled !== "true" && element.form?.reportValidity()) submit();
  });
  return element;
}
