/* Generated from superlearner.views.stage.playback_payloads by `python -m tests.support.project.browser_types`. Do not edit. */
export const NODE_METRICS = {
  "cpu": 0,
  "memory": 1,
  "network": 2,
  "delay": 3
};

export const SANDBOX_METRICS = {
  "memory": 0,
  "cpu": 1,
  "calls": 2,
  "latency": 3,
  "p50": 4,
  "p99": 5,
  "mailbox": 6,
  "error_rate": 7,
  "queue": 8
};
