// The stage widget: it plays a live or recorded run, and sends button presses to the kernel.
const SPANS = [[3600, "1 h"], [600, "10 min"], [60, "1 min"], [6, "6 s"]];
//: The playback speeds, relative to real time.
const SPEEDS = [.25, .5, 1, 2, 5, 20];
//: The most seconds by which the live view may lag; in a burst of events, the pauses are shortened.
const LATE = 2;
//: Milliseconds for which the result of an action is shown, and the extra time for each of its characters.
const SAID = 10000, READ = 60;
//: In the live view, the minimum milliseconds between two redraws of what is below the stage.
const PACE = 250;
//: The most lines in the event list.
const LOG = 100;
//: The shortest span of the time axis, in seconds: enough to see the order of events within a crash.
const CLOSEST = .02;
//: A drag along the time axis of fewer pixels counts as a click.
const CLICK = 5;
//: The most milliseconds for which drawing pauses during a press: a replaced element would miss the click.
const PRESSED = 1000;
//: Milliseconds without a reply after which the kernel counts as busy.
const BUSY = 600;
//: The kernel statuses after which no updates arrive: a new kernel does not know this widget.
const KERNEL_ENDED = ["restarting", "autorestarting", "terminating", "dead"];
let views = 0;

/** Send this widget's messages through a subshell, if Lab and the kernel support that, so they are handled while a cell runs. */
async function subshell(model) {
  const manager = model.widget_manager, comm = (await manager?.get_model?.(model.get("key")))?.comm?.jsServicesComm;
  if (!comm || !manager.kernel?.supportsSubshells) return;
  comm.commsOverSubshells = "perCommTarget"; // shared by all widgets that request it
  await comm.subshellStarted;
}

function make(tag, props = {}, ...children) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(props)) {
    if (name.startsWith("on")) element.addEventListener(name.slice(2), value);
    else if (name.startsWith("aria-") ? value !== undefined : value !== undefined && value !== false) element.setAttribute(name, value);
  }
  element.append(...children);
  return element;
}
function say(element, text) { if (element.textContent !== text) element.textContent = text; }

function render({ model, el }) {
  const id = `sl-${++views}`;
  const $ = {};
  const svg = props => { const made = document.createElementNS("http://www.w3.org/2000/svg", "svg");
    for (const [name, value] of Object.entries(props)) made.setAttribute(name, value); return made; };
  const stage = svg({ class: "stage", role: "group", "aria-label": "Nodes, their sandboxes and processes" }), axis = svg({ "aria-hidden": true });
  const root = make("section", { class: "sl-stage", "aria-label": "The cluster" },
    make("header", {}, $.head = make("h2"), $.ask = make("span", { role: "group", "aria-label": "The cluster" }), $.origin = make("span", { class: "soft origin" })),
    $.advice = make("p", { class: "advice" }), $.status = make("span", { role: "status", style: "position:absolute;clip-path:inset(50%)" }),
    $.scene = make("div", { class: "scene" }, stage, $.bar = make("div", { class: "actions", role: "toolbar", tabindex: -1, hidden: true })),
    make("div", { class: "transport" }, $.play = make("button", { class: "play framed" }), $.clock = make("span", { class: "clock" }),
      $.speed = make("select", { "aria-label": "Speed", onchange: () => { view.speed = Number($.speed.value); } },
        ...SPEEDS.map(speed => make("option", { value: speed, selected: speed === 1 }, `${speed}×`))),
      $.spans = make("span", { class: "spans", role: "group", "aria-label": "Length of the time axis" })),
    $.time = make("div", { class: "time", role: "slider", tabindex: 0, "aria-label": "Time", "aria-keyshortcuts": "Plus - Escape" }, axis),
    $.figures = make("div"),
    make("div", { class: "told" }, make("div", { class: "reel" }, $.log = make("ul", { class: "log", "aria-label": "Events" })),
      $.wrong = make("ul", { class: "wrong", "aria-label": "Alerts and faults" })),
    make("div", { class: "charts" }), $.placement = make("div"), $.tables = make("div"));
  root.dataset.part = model.get("part") ?? "";
  el.append(root);
  // Unmodified keys go to the focused element, not to Lab's shortcuts (arrows change the cell, and x cuts it).
  root.addEventListener("keydown", event => { if (!(event.ctrlKey || event.metaKey || event.altKey)) event.stopPropagation(); });

  const scene = new Scene(stage, id), line = new Axis(axis, id), figures = new Figures(() => draw());
  const tables = new Tables(id, show, () => draw(), model.get("saves") ? () => send({ page: true }) : null), placement = new Placement();
  $.figures.replaceWith(figures.element);
  $.placement.replaceWith(placement.element);
  $.tables.replaceWith(tables.element);
  const first = model.get("view");
  let run = new Run(first.record ?? { start: first.state, first: first.n });
  const ended = () => !model.get("view").live;
  //: How far this clock is ahead of the cluster's, including the message's latency; the minimum is the best estimate.
  const ahead = ({ now, state }) => Date.now() / 1000 - Math.max(now ?? 0, state.at);
  const view = { mode: ended() ? "still" : "live", shown: run.count, state: run.last, at: run.last.at, to: run.last.at, span: 60,
    chosen: model.get("selected"), open: false, room: 0, whole: "", speed: 1, pressed: -PRESSED, heldUntil: 0, timer: 0, paced: 0, skew: ahead(first),
    kernelEnded: 0, range: null, wide: null }; // the time range that is being dragged, and the span before zooming
  if (ended()) view.span = Math.max(1, run.last.at - run.begin);
  const clusterNow = () => (view.kernelEnded || Date.now() / 1000) - view.skew;
  //: The cached widths of the observed elements: reading them from the page would force a layout.
  const widths = new Map();
  const ready = subshell(model).catch(console.warn), send = message => ready.then(() => model.send(message));

  // ---- Playback: the clock pauses at states that are too brief to be seen. -------------------------------------
  function advance() {
    clearTimeout(view.timer);
    const wall = performance.now();
    if (view.mode === "play") {
      // Longer idle periods are played faster, except while a lease is counting down.
      const quiet = Object.values(view.state.nodes).some(node => node.lease) ? 0 : (run.changes[view.shown - run.first]?.at ?? view.at) - view.at;
      if (wall >= view.heldUntil) view.at += Math.max(0, wall - Math.max(view.heldUntil, view.wall ?? wall)) / 1000 * view.speed * Math.max(1, quiet);
      view.wall = wall;
    }
    if (view.mode !== "still" && wall >= view.heldUntil) {
      const waiting = run.changes.slice(view.shown - run.first), sum = least => waiting.reduce((sum, { hold = 0 }) => hold < least ? sum : sum + hold, 0);
      // In a burst, only the events with the longest pause get one: a node's loss, but not the exits of its processes.
      const storm = view.mode === "live" && sum(0) > LATE, least = storm ? Math.max(...waiting.map(({ hold = 0 }) => hold)) : 0;
      const short = view.mode === "live" ? Math.min(1, LATE / sum(least)) : 1 / view.speed;
      for (const change of waiting) {
        if (view.mode === "play" && change.at > view.at) break;
        view.state = merged(view.state, change);
        view.shown += 1;
        view.at = change.at;
        if (change.hold && change.hold >= least && (view.mode === "play" || wall - change.came < LATE * 1000)) { view.heldUntil = wall + change.hold * short * 1000; break; }
      }
      if (view.mode === "play" && view.shown >= run.count) { if (ended()) view.mode = "still"; else return live(); }
    }
    drawStage();
    const rest = view.mode === "live" ? view.paced + PACE - performance.now() : 0;
    if (rest <= 0) drawBelow();
    const held = view.heldUntil - performance.now(), counting = Object.values(view.state.nodes).some(node => node.lease);
    const next = held > 0 ? held : view.mode === "play" ? 50 : view.mode === "live" ? (view.shown < run.count ? 0 : counting ? 200 : 1000) : 0;
    if (view.mode !== "still" && !document.hidden) view.timer = setTimeout(advance, rest > 0 ? Math.min(next, rest) : next);
  }
  function live() {
    if (ended()) return go(run.last.at);
    Object.assign(view, { mode: "live", shown: run.count, state: run.last, heldUntil: 0 });
    advance();
  }
  /** Scroll the time axis so that a moment is visible. */
  function keep(at) { if (at < view.to - view.span || at > view.to) view.to = at + view.span * .4; }
  function go(at, number = run.numberAt(at)) {
    Object.assign(view, { mode: "still", at, shown: number, state: run.moment(number), heldUntil: 0 });
    keep(at);
    advance();
  }
  function play() {
    if (view.mode === "play") { view.mode = "still"; return advance(); }
    if (view.mode === "live") return go(clusterNow());
    if (view.shown >= run.count) { if (!ended()) return live(); go(run.begin); }
    Object.assign(view, { mode: "play", wall: performance.now(), heldUntil: 0 });
    advance();
  }
  /** Zoom to a time range, and move the cursor into it if necessary. */
  function zoom(from, to) {
    const span = Math.max(CLOSEST, to - from), at = now();
    view.wide ??= { span: view.span, to: view.to };
    Object.assign(view, { span, to: from + span });
    if (view.mode === "live" && view.to >= at - span * .01) return advance();
    go(Math.max(from, Math.min(view.to, at)));
  }
  /** Restore the span from before zooming. */
  function zoomOut() {
    if (!view.wide) return;
    Object.assign(view, view.wide, { wide: null });
    keep(view.at);
    if ($.spans.contains(document.activeElement)) $.time.focus(); // the focused button is about to be removed
    advance();
  }
  /** Zoom around the cursor, which keeps its position. */
  function closer(by) {
    const at = now(), span = view.span * by;
    if (by > 1 && span >= (view.wide?.span ?? 0)) return zoomOut();
    const from = at - (at - view.to + view.span) * by;
    zoom(from, from + span);
  }
  function step(forward) {
    const next = run.notable(view.shown, forward ? 1 : -1);
    if (next) go(next.at, next.n); else if (forward) live();
  }

  // ---- Drawing. ------------------------------------------------------------------------------------------------
  const now = () => view.mode === "live" ? clusterNow() : view.at;
  const lost = () => Boolean(model.get("past")) && view.mode === "live";
  function draw() { drawStage(); drawBelow(); }
  const pressed = () => performance.now() - view.pressed < PRESSED;
  function drawStage() {
    if (!widths.get(root) || pressed()) return;
    const at = now(), glance = lost() && !view.state.ended ? { text: view.kernelEnded ? "The kernel has stopped." : "Reconnecting …" } : view.state.glance, left = Math.max(1, Math.ceil((glance.until ?? at) - at));
    root.classList.toggle("past", lost());
    say($.head, glance.text.replace("{left}", `${left} s`));
    say($.status, glance.text.replace(" in {left}", ""));
    say($.origin, model.get("view").real ? "real" : "simulated");
    scene.draw(view.state, { width: widths.get($.scene), chosen: view.chosen, marks: model.get("marks"), room: view.room, whole: view.whole, now: at, moves: view.mode !== "still", samples: run.samples });
    say($.play, view.mode === "still" ? "Play" : "Pause");
    say($.clock, moment());
    $.speed.hidden = view.mode === "live";
    wrong();
    drawToolbar();
  }
  function drawBelow() {
    if (!widths.get(root) || pressed()) return;
    view.paced = performance.now();
    const at = now(), last = ended() ? run.last.at : clusterNow();
    if (view.mode === "live") view.to = Math.max(at, Math.min(run.start.at, run.samples.start) + view.span); // a short run fills the axis from the left
    if (view.mode === "play") keep(at);
    const timed = { ...view, at, last, width: widths.get($.time) };
    line.draw(run, view.state, timed);
    figures.draw(run, timed, line);
    placement.draw(run, view.state, view.chosen, at);
    tables.draw(view.state, run.samples, at);
    $.time.setAttribute("aria-valuemin", run.start.at.toFixed(3));
    $.time.setAttribute("aria-valuemax", Math.max(at, run.last.at).toFixed(3));
    $.time.setAttribute("aria-valuenow", at.toFixed(3));
    $.time.setAttribute("aria-valuetext", view.wide ? `${moment()}, ${lasting(view.span)} shown` : moment());
    spans();
    log();
    root.time = { at, from: view.to - view.span, to: view.to, live: view.mode === "live" };
    root.dispatchEvent(new CustomEvent("sl-time", { bubbles: true }));
  }
  const moment = () => view.range ? lasting(Math.abs(view.range[1] - view.range[0])) : view.mode !== "live" ? clock(view.at, .001) : lost() ? "last known" : "live";
  function spans() {
    const whole = Math.max(1, run.last.at - run.begin), offered = ended() ? [[whole, "all"], ...SPANS.filter(([span]) => span < whole)] : SPANS;
    const key = `${view.span} ${offered.length} ${view.mode === "live" ? "" : 1} ${view.wide ? 1 : ""}`;
    if ($.spans.dataset.key === key) return;
    $.spans.dataset.key = key;
    const extra = view.mode === "live" || ended() ? [] : [make("button", { class: "framed live", onclick: () => { zoomOut(); live(); } }, "Live")];
    if (view.wide) return $.spans.replaceChildren(...extra, make("button", { class: "framed out", onclick: zoomOut }, "Zoom out"));
    $.spans.replaceChildren(...extra, ...offered.map(([span, name]) => make("button", { "aria-pressed": span === view.span, onclick: () => {
      Object.assign(view, { span, wide: null, to: ended() && span === whole ? run.last.at : view.at + span * .4 });
      advance();
    } }, name)));
  }
  /** Collapsible lines. Their summary is scrolled into view, because the list is anchored at its end. */
  const folded = (summary, lines = []) => !lines.length ? "" : make("details", { ontoggle: ({ target }) => target.firstChild.scrollIntoView({ block: "nearest" }) },
    make("summary", {}, summary), ...lines.map(line => make("div", {}, line)));
  /** A line of the event list. This is outside `log`, where its click handler would keep all the old lines alive. */
  const lineOf = ([first, ...more]) => make("li", { "data-n": first.n, "data-of": more.length }, make("button", { title: "Go to this event", tabindex: -1, onclick: () => go(first.at, first.n) },
    clock(first.at, .001)), make("span", {}, first.say, folded("what it was doing", first.doing), folded(`and ${more.length} more`, more.slice(-LOG).map(({ say }) => say))));
  function log() {
    const shown = run.told(view.shown, LOG), key = shown.map(lines => `${lines[0].n}+${lines.length}`).join();
    if ($.log.dataset.key === key) return;
    $.log.dataset.key = key;
    const old = new Map([...$.log.children].map(line => [line.dataset.n, line]));
    // A line whose group has grown is rebuilt, unless the user has expanded it.
    const lineFor = lines => {
      const known = old.get(String(lines[0].n));
      return known && (Number(known.dataset.of) === lines.length - 1 || known.querySelector("[open]")) ? known : lineOf(lines);
    };
    const lines = shown.map(lineFor), kept = new Set(lines);
    for (const line of old.values()) if (!kept.has(line)) line.remove();
    lines.forEach((line, place) => {
      if ($.log.children[place] !== line) $.log.insertBefore(line, $.log.children[place] ?? null);
    });
    $.log.querySelector("[tabindex='0']")?.setAttribute("tabindex", -1);
    $.log.querySelector("li:last-child button")?.setAttribute("tabindex", 0); // the only tab stop is the newest line
    if (!shown.length) $.log.append(make("li", { class: "soft" }, "No events since this view was opened."));
  }
  function wrong() {
    const { alerts, faults, ended: over } = view.state, able = view.mode === "live" && !over && model.get("toolbar").buttons.length > 0;
    const key = JSON.stringify([alerts, faults, able]);
    if ($.wrong.dataset.key === key) return;
    $.wrong.dataset.key = key;
    const button = (name, target, label) => !able ? "" : make("button", { class: "framed", "data-action": name, onclick: () => press(name, target) }, label);
    $.wrong.replaceChildren(
      ...faults.map(one => make("li", { "data-key": one.key }, make("span", {}, `Active fault: ${one.text}`), button("revert", one.key, "Revert"))),
      ...alerts.map(one => make("li", { "data-key": one.key, "data-known": Boolean(one.known) }, make("span", {}, `▲ ${one.text}`),
        one.known ? make("span", { class: "soft" }, `acknowledged by ${one.known}`) : button("acknowledge", one.key, "Acknowledge"))));
  }

  // ---- The actions for the selected element. --------------------------------------------------------------------
  const groupOf = key => key.startsWith("@") ? "Node" : key.includes("/") ? "Process" : "Sandbox";
  function press(name, target, more = {}) {
    send({ press: name, target, turn: model.get("toolbar").turn, choice: "", answer: "", ...more });
  }
  function buttonOf(one, turn) {
    const picked = one.choices.length ? make("select", { "aria-label": `${one.label} ${one.target}`, "data-choice": one.name },
      ...one.choices.map(([value, words]) => make("option", { value }, words))) : "";
    const made = make("button", { "data-action": one.name, title: one.reason || one.title, "aria-disabled": Boolean(one.reason),
      onclick: () => press(one.name, one.target, { choice: picked ? picked.value : "" }) }, one.label);
    return picked ? make("span", { class: "pair" }, made, picked) : made;
  }
  function drawToolbar() {
    const toolbar = model.get("toolbar"), target = stage.querySelector(`[data-thing="${CSS.escape(view.chosen)}"]`);
    if (view.said !== toolbar.status.text) Object.assign(view, { said: toolbar.status.text, since: performance.now() });
    const old = !toolbar.turn || ["good", "quiet"].includes(toolbar.status.tone) && performance.now() - view.since > SAID + READ * toolbar.status.text.length;
    const asks = toolbar.armed, atThing = asks && ["Node", "Process", "Sandbox"].includes(asks.group); // the confirmation is shown at the element
    const advice = old || atThing && view.open ? view.state.glance.advice ?? "" : toolbar.status.text;
    say($.advice, view.mode === "live" ? model.get("view").note || advice : ended() ? "Recorded." : "You are viewing the past. Press Live to return to the present.");
    $.advice.classList.toggle("wrong", toolbar.status.tone === "bad" && view.mode === "live");
    const waits = view.open && toolbar.for !== view.chosen && performance.now() - view.opened > BUSY;
    const why = whyOf(view.state.sandboxes[view.chosen] ?? {}); // in full, since the stage shortens it
    const key = JSON.stringify([toolbar, view.open && view.chosen, view.mode === "live", waits, why]);
    if (root.dataset.toolbar !== key) {
      root.dataset.toolbar = key;
      const had = document.activeElement?.closest?.("[data-action], .sure")?.dataset.action, inside = $.bar.contains(document.activeElement);
      const shown = view.mode === "live" && toolbar.buttons ? toolbar.buttons : [];
      const yes = asks && [make("button", { class: "sure", onclick: () => press(asks.name, asks.target, { answer: "yes" }) },
        `Yes, ${asks.label.toLowerCase()} ${asks.target}`.trim()), make("button", { onclick: () => press(asks.name, asks.target, { answer: "no" }) }, "No")];
      $.ask.replaceChildren(...(asks && !atThing ? yes : shown.filter(one => one.group === "Cluster" || one.name === "create")
        .filter(one => !one.reason || one.name === "create").map(one => buttonOf(one))));
      const group = groupOf(view.chosen), mine = shown.filter(one => one.group === group && one.name !== "create");
      const name = view.chosen.replace("@", "").split("/").at(-1) || "root";
      const question = atThing ? [make("p", {}, toolbar.status.text), ...yes] : [];
      $.bar.replaceChildren(make("b", {}, name), ...(why && !question.length ? [make("p", {}, why)] : []), ...(question.length ? question : toolbar.for === view.chosen ? mine.map(one => buttonOf(one))
        : waits ? [make("p", {}, "Actions become available when the running cell finishes.")] : []));
      $.bar.setAttribute("aria-label", `Actions for ${name}`);
      const again = had && root.querySelector(`.sure, [data-action="${had}"]`);
      if (again) again.focus(); else if (inside) { $.bar.focus(); view.enters ||= Boolean(had); } // the buttons will be back shortly
    }
    $.bar.hidden = !view.open || !target || view.mode !== "live";
    const { nodes, bodies } = scene.where ?? {}, own = $.bar.hidden ? null : view.chosen.startsWith("@") ? nodes[view.chosen.slice(1)]
      : bodies.find(({ key }) => key === view.chosen.split("/")[0]);
    const shape = own ? `${own.w} ${key}` : "";
    if ($.bar.dataset.shape !== shape) {
      $.bar.dataset.shape = shape;
      $.bar.style.maxWidth = own ? `${own.w}px` : ""; // so that it does not cover the neighbouring column
      Object.assign(view, { barWidth: $.bar.offsetWidth, room: own ? $.bar.offsetHeight + 6 : 0 });
      return drawStage();
    }
    if (!own) return;
    $.bar.style.left = `${Math.max(0, Math.min(own.x, widths.get($.scene) - view.barWidth))}px`;
    $.bar.style.top = `${own.y + Math.max(own.h, 26) + 4}px`; // below the whole element, so that none of it is covered
    const first = view.enters && $.bar.querySelector("button"); // the buttons come from the kernel, a little later
    if (first) { view.enters = false; first.focus(); }
  }
  function choose(key, open = true) {
    Object.assign(view, { chosen: key, open, opened: performance.now(), enters: open && view.enters });
    if (key.startsWith("@")) view.whole = key.slice(1);
    if (open) setTimeout(draw, BUSY + 20);
    if (model.get("selected") !== key) { model.set("selected", key); ready.then(() => model.save_changes()); }
    draw();
  }

  /** Select an element from elsewhere on the page, and scroll to it. */
  function show(key) {
    choose(key);
    const found = stage.querySelector(`[data-thing="${CSS.escape(key)}"]`);
    found?.focus({ preventScroll: true });
    found?.scrollIntoView({ block: "center", behavior: still.matches ? "auto" : "smooth" });
  }

  // ---- Input. ------------------------------------------------------------------------------------------------------
  stage.addEventListener("click", ({ target }) => {
    const key = target.closest("[data-thing]")?.dataset.thing, more = target.dataset.more;
    if (more) choose(`@${more}`, false); else if (key) choose(key, !(view.open && view.chosen === key)); else { view.open = false; draw(); }
  });
  stage.addEventListener("keydown", event => {
    const things = [...stage.querySelectorAll("[data-thing]")], here = things.indexOf(event.target.closest("[data-thing]"));
    const move = { ArrowDown: 1, ArrowRight: 1, ArrowUp: -1, ArrowLeft: -1 }[event.key];
    if (move) {
      const next = things[(here + move + things.length) % things.length];
      choose(next.dataset.thing, false);
      stage.querySelector(`[data-thing="${CSS.escape(next.dataset.thing)}"]`)?.focus();
    } else if (event.key === "Enter" || event.key === " ") {
      view.enters = true;
      choose(event.target.closest("[data-thing]").dataset.thing);
    } else return;
    event.preventDefault();
  });
  $.scene.addEventListener("keydown", ({ key }) => {
    if (key !== "Escape") return;
    Object.assign(view, { open: false, enters: false });
    draw();
    stage.querySelector(".chosen")?.focus();
  });
  const timeAt = pointer => line.from + Math.max(0, pointer.clientX - axis.getBoundingClientRect().left - line.gutter) / line.scale;
  const seen = pointer => Math.min(timeAt(pointer), view.to, ended() ? run.last.at : clusterNow()); // clamped to the end of the run
  const scrub = pointer => {
    const at = timeAt(pointer);
    if (!ended() && at >= clusterNow() - view.span * .01) return live();
    const number = run.numberAt(at), near = [run.notable(number, -1), run.notable(number, 1)].find(one => one && Math.abs(one.at - at) * line.scale < 4);
    near ? go(near.at, near.n) : go(Math.max(run.start.at, Math.min(ended() ? run.last.at : clusterNow(), at)));
  };
  for (const area of [$.time, figures.svg]) {
    area.addEventListener("pointerdown", event => {
      area.setPointerCapture(event.pointerId);
      if (event.shiftKey || event.target.closest(".ruler")) view.range = [seen(event), seen(event)]; else scrub(event);
    });
    area.addEventListener("pointermove", event => {
      if (view.range) { view.range[1] = seen(event); draw(); } else if (event.buttons) scrub(event);
    });
    area.addEventListener("pointerup", event => {
      const [from, to] = (view.range ?? []).sort((a, b) => a - b), chosen = Boolean(view.range);
      view.range = null;
      if (chosen) (to - from) * line.scale < CLICK ? scrub(event) : zoom(from, to);
    });
    area.addEventListener("pointercancel", () => { view.range = null; draw(); });
  }
  $.time.addEventListener("keydown", event => {
    const does = { ArrowRight: () => step(true), ArrowLeft: () => step(false), " ": play, Home: () => go(run.begin), End: live,
      "+": () => closer(.5), "=": () => closer(.5), "-": () => closer(2), Escape: zoomOut }[event.key];
    if (does) { does(); event.preventDefault(); }
  });
  const release = () => { view.pressed = -PRESSED; };
  root.addEventListener("pointerdown", ({ target }) => { if (target.closest("button, summary, [data-thing]")) view.pressed = performance.now(); }, true);
  root.addEventListener("click", release, true); // in the capture phase, before the handler that redraws
  root.addEventListener("pointerup", () => { if (pressed()) setTimeout(() => { release(); draw(); }); }); // after the click, if one follows
  // In a recorded run, a click on anything but a control focuses the time axis.
  root.addEventListener("click", ({ target }) => {
    if (ended() && !target.closest("button, select, summary, table, .charts")) $.time.focus({ preventScroll: true });
  });
  root.addEventListener("sl-seek", ({ detail: at }) => go(Math.max(run.start.at, Math.min(ended() ? run.last.at : clusterNow(), at))));
  $.play.addEventListener("click", play);
  $.log.addEventListener("keydown", event => {
    const line = event.target.closest("li"), next = { ArrowUp: line?.previousElementSibling, ArrowDown: line?.nextElementSibling }[event.key];
    if (next) { next.querySelector("button").focus(); event.preventDefault(); }
  });

  // ---- Updates from the kernel. ---------------------------------------------------------------------------------
  const told = () => {
    const told = model.get("view"), { state, n, changes = [], samples = [], placed = [] } = told;
    if (ended() && view.mode === "live") view.mode = "still";
    view.skew = Math.min(view.skew, ahead(told));
    const next = changes.filter(change => change.n > run.count);
    if (n > run.count && next[0]?.n !== run.count + 1) { // changes were missed: start from this state, and request the history
      run = new Run({ start: state, first: n });
      send({ record: true });
      if (view.mode === "live") Object.assign(view, { shown: n, state });
    } else for (const change of next) run.add({ ...change, came: performance.now() });
    for (const sample of samples) run.samples.add(sample);
    run.samples.forget(state.at - SPANS[0][0]);
    for (const one of placed) run.place(one);
    if (view.mode === "live") advance();
  };
  const past = ({ record, page }) => {
    if (page) save("run.html", "text/html", page);
    if (!record) return;
    run = new Run(record);
    if (view.mode === "live") Object.assign(view, { shown: run.count, state: run.last });
    view.mode === "live" ? advance() : go(view.at);
  };
  const selected = () => { if (model.get("selected") !== view.chosen) { view.chosen = model.get("selected"); draw(); } };
  const listeners = { "change:view": told, "change:toolbar": draw, "change:marks": draw, "change:past": draw, "change:selected": selected, "msg:custom": past };
  for (const [name, listener] of Object.entries(listeners)) model.on(name, listener);
  const kernel = model.widget_manager?.kernel, kernelIs = (_, status) => {
    if (ended() || view.kernelEnded || !KERNEL_ENDED.includes(status)) return;
    view.kernelEnded = Date.now() / 1000;
    const note = "This is the last known state. Run the cell again for a live view.";
    model.set("toolbar", { ...model.get("toolbar"), buttons: [], armed: null });
    model.set("past", note);
    model.set("view", { ...model.get("view"), changes: [], note });
    draw();
  };
  kernel?.statusChanged.connect(kernelIs);
  const sizes = new ResizeObserver(changed => {
    const before = [...widths.values()].join();
    for (const { target } of changed) widths.set(target, target.clientWidth);
    root.classList.toggle("beside", widths.get(root) >= 1400);
    root.classList.toggle("narrow", widths.get(root) < 560);
    if ([...widths.values()].join() !== before) requestAnimationFrame(draw);
  });
  const visible = () => { if (!document.hidden) advance(); };
  for (const one of [root, $.scene, $.time]) sizes.observe(one);
  document.addEventListener("visibilitychange", visible);
  if (!first.record) send({ record: true });
  if (ended() && first.at) go(first.at); else advance();
  return () => {
    clearTimeout(view.timer);
    view.mode = "still";
    sizes.disconnect();
    kernel?.statusChanged.disconnect(kernelIs);
    document.removeEventListener("visibilitychange", visible);
    for (const [name, listener] of Object.entries(listeners)) model.off(name, listener);
  };
}
export default { render };
