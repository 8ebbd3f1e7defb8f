// The answers of `superlearner.views.controls.requests`. Every string may be a user's text.
import type { Details } from "../../generated/details.js";

export interface Answers {
  details: Details;
  send: { ok: boolean; text: string; seconds: number; python: string };
  settle: { was_kept: boolean };
  retry: { text: string };
  examples: { examples: Record<string, string>; refusal: string };
  create: { created: string[] };
}
