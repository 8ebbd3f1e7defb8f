import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as settled } from "node:timers/promises";
import { initialize } from "../shared/stream.js";
import { merged } from "../stage/state.js";

const now = () => performance.now() / 1000;
const keyframe = (number, text) => ({ number, at: now(), text, model: "id", slots: 2 });

/** Return the model of a streamed widget whose trait `values` is [1, 2, 3, 4]. */
async function streamed(context) {
  const traits = { _keyframe: keyframe(0, '{"values":[1,2,3,4]}') };
  const model = {
    traits,
    sent: [],
    comm_live: true,
    widget_manager: { get_model: async () => model },
    get: (name) => traits[name],
    set_state: (state) => Object.assign(traits, state),
    send: (message) => model.sent.push(message),
    on: (_event, listener) => Object.assign(model, { listener }),
    async receive(state) {
      model.set_state(state);
      model.listener();
      await settled();
    },
  };
  // After a failure, it might otherwise request a keyframe for ever.
  context.after(() => Object.assign(model, { comm_live: false }));
  await initialize({ model });
  await settled();
  return model;
}

/** Return a frame that copies the tokens before the last, and appends a value. */
const append = (number) => ({
  number,
  at: now(),
  delta: [[0, number + 2], `${number + 3},${number + 4}]}`],
});

test("a delta copies ranges of the old text, and adds new text", async (t) => {
  const model = await streamed(t);
  await model.receive({ _delta1: { number: 1, at: now(), delta: ['{"values":[0', [1, 2], "9]}"] } });
  assert.deepEqual(model.traits.values, [0, 2, 3, 9]);
});

test("deltas that arrive together are applied once each, in order", async (t) => {
  const model = await streamed(t);
  await model.receive({ _delta0: append(2), _delta1: append(1) });
  await model.receive({});
  assert.deepEqual(model.traits.values, [1, 2, 3, 4, 5, 6]);
  assert.deepEqual(model.sent, []);
});

test("after a lost delta, the view is behind until the keyframe that it has requested arrives", async (t) => {
  const model = await streamed(t);
  await model.receive({ _delta0: append(2) });
  await model.receive({ _delta1: append(3) });
  assert.deepEqual([model.traits.values, model.traits._behind], [[1, 2, 3, 4], true]);
  assert.deepEqual(model.sent, [{ keyframe: 2 }]);

  await model.receive({ _keyframe: keyframe(3, '{"values":[7]}') });
  assert.deepEqual([model.traits.values, model.traits._behind], [[7], false]);
});

test("a change to the stage replaces, adds and removes rows, and leaves the earlier state as it was", () => {
  const state = {
    at: 1,
    nodes: { kept: { a: 1 }, changed: { a: 1 }, removed: {} },
    faults: ["old"],
    left: {},
  };
  const before = structuredClone(state);
  const rows = { nodes: { changed: { b: 2 }, removed: null, added: {} }, faults: [] };
  assert.deepEqual(merged(state, { at: 2, rows }), {
    at: 2,
    nodes: { kept: { a: 1 }, changed: { b: 2 }, added: {} },
    faults: [],
    left: {},
  });
  assert.deepEqual(state, before);
});
