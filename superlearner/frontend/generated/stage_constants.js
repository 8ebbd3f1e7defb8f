/* Generated from superlearner.views.stage.payloads by `python -m tests.support.project.browser_types`. Do not edit. */
export const TABLES = [
  "nodes",
  "sandboxes",
  "processes",
  "left"
];

export const LAYERS = [
  "supervisors",
  "epochs",
  "checkpoints",
  "registry",
  "leases",
  "callers"
];

export const FEW = 4;
