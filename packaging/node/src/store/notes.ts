// What a worker stores with a job, in the three texts that a node keeps.
//
// Stored format: a result and a reason are an `Ending` as JSON, and the progress is an `Interim`.

import type * as wire from "../wire.js";
import type { Change } from "./changes.js";
import type { KeepJobs } from "./options.js";
import { unsupported } from "./unsupported.js";

const NOTE_BYTES_MAX = 4096;

/** The reason of a job that is dead although no worker has failed it. */
export const STALLED = "job stalled more than allowable limit";

/** The end of a job's latest delivery. */
export interface Ending {
  failedReason?: string;
  returnvalue?: unknown;
  /** In place of a `returnvalue` that did not fit. */
  isTooLong?: boolean;
  /** Missing if another kind of worker has ended it. */
  jobId?: string;
  attemptsMade: number;
  attemptsStarted: number;
  stalledCounter: number;
  /** The node's number of that delivery. The later ones that have left no ending have stalled. */
  delivery: number;
  processedOn?: number;
  processedBy?: string;
  finishedOn?: number;
  /** The pause before the next delivery. */
  delay?: number;
  /** True if the job has failed in its last attempt. */
  isExhausted?: boolean;
  /** The rule by which this ending removes finished jobs. */
  keep?: KeepJobs;
  /** True for a tick that is outside its scheduler's dates or has a successor. No processor has seen it. */
  isSkipped?: boolean;
  stacktrace?: string[];
}

/** What a processor has stored while it ran. */
export interface Interim {
  progress?: unknown;
  /** From `updateData`, against the data of the record. */
  changes?: Change[];
  /** From `moveToDelayed`, if that has left no ending. */
  delay?: number;
  jobId: string;
  attemptsStarted: number;
  /** Counts the calls of `updateProgress`, so that a repeated value is an event too. */
  reports: number;
}

/** Shortens what does not fit: stack traces first, from the oldest. A result is kept whole or not at all. */
export function encodeEnding(whole: Ending): string {
  const ending = { ...whole };
  for (;;) {
    const json = JSON.stringify(ending);
    if (Buffer.byteLength(json) <= NOTE_BYTES_MAX) return json;
    const { stacktrace = [], failedReason = "" } = ending;
    const longest = Math.max(0, ...stacktrace.map((trace) => trace.length));
    if (longest > 200) ending.stacktrace = stacktrace.map((trace) => trace.slice(0, longest * 0.75));
    else if (stacktrace.length > 0) ending.stacktrace = stacktrace.slice(1);
    else if (failedReason.length > 100) ending.failedReason = `${failedReason.slice(0, failedReason.length * 0.9)}…`;
    else if (ending.returnvalue !== undefined) Object.assign(ending, { returnvalue: undefined, isTooLong: true });
    else return json;
  }
}

export function encodeInterim(interim: Interim, method: string): string {
  const json = JSON.stringify(interim);
  if (Buffer.byteLength(json) <= NOTE_BYTES_MAX) return json;
  throw unsupported(`${method} with this much`, `progress and the changes to the data share ${NOTE_BYTES_MAX} bytes`);
}

/** The ending of a job, also if another kind of worker has had it. */
export function endingOf(
  status: Pick<wire.Job, "state" | "attempts" | "reason" | "result" | "result_truncated">,
): Ending {
  const note = parseOrKeep(status.result ?? status.reason) as Ending | undefined;
  const isDead = status.state === "dead" || status.state === "dying";
  if (typeof note?.delivery === "number" && typeof note.jobId === "string") {
    return isDead && !note.finishedOn ? { ...note, failedReason: STALLED } : note;
  }
  const attempts = status.attempts ?? 0;
  const ended = Math.max(0, attempts - (status.state === "active" ? 1 : 0));
  return {
    failedReason: status.reason ?? (isDead ? STALLED : undefined),
    returnvalue: status.state === "completed" ? note : undefined,
    isTooLong: status.result_truncated,
    attemptsMade: ended,
    attemptsStarted: attempts,
    stalledCounter: 0,
    delivery: ended,
  };
}

export function interimOf({ progress }: Pick<wire.Job, "progress">): Partial<Interim> {
  const note = parseOrKeep(progress ?? undefined) as Interim | undefined;
  return typeof note?.reports === "number" && typeof note.jobId === "string" ? note : { progress: note };
}

/** Other producers and workers write what they like, and a long result is truncated. */
export function parseOrKeep(value: string | null | undefined): unknown {
  try {
    return typeof value === "string" ? JSON.parse(value) : value;
  } catch {
    return value;
  }
}
