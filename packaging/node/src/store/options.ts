// The options of a job, and their form in a request.
//
// Stored format: the header `bullmq` has a `Label` as JSON, and `name` the job's name.

import type { JobsOptions } from "bullmq";

import { integer, optional, text } from "../check.js";
import type * as wire from "../wire.js";
import { headerValue } from "./headers.js";
import type { Ending } from "./notes.js";

export const PRIORITY_MAX = 255;

/** A node counts each delivery, but a stall is no attempt in BullMQ. So a job gets these on top, and its worker counts. */
export const STALLS_MAX = 10;

/** One more for the first time that the job is put off, and one in which its worker fails it for its stalls. */
const SPARE_DELIVERIES = STALLS_MAX + 2;
const DELIVERIES_MAX = 1000;

export const ATTEMPTS_MAX = DELIVERIES_MAX - SPARE_DELIVERIES;

const LABEL = "bullmq";

/** The finished jobs to keep: the latest `count`, and those of the last `age` seconds. */
export interface KeepJobs {
  count?: number;
  age?: number;
}

/** The facts of a job that never change. */
export interface Label {
  opts: JobsOptions;
  /** By default that of the record. */
  timestamp?: number;
  /** Present if the job's id is not that of its place. */
  id?: string;
  /** The last attempt of the job that this record replaces. */
  past?: Ending;
  /** The progress of that job. */
  progress?: unknown;
  /** The place of the first record of that job, which is the only one for other share groups. */
  first?: wire.Place;
  /** Present in the jobs of a scheduler. */
  repeat?: Repeat;
}

export interface Repeat {
  key: string;
  startDate?: number;
  endDate?: number;
  /** The tick after a `startDate` that was in the future. */
  firstTick?: number;
  pattern?: string;
  tz?: string;
  every?: number;
}

/** The rule that `removeOnComplete` or `removeOnFail` stands for. An empty one keeps all jobs. */
export function keepOf(option: boolean | number | KeepJobs | null | undefined): KeepJobs | undefined {
  if (option === undefined || option === null) return undefined;
  if (typeof option === "boolean") return option ? { count: 0 } : {};
  if (typeof option === "number") return option < 0 ? {} : { count: option };
  // Its `limit` only spreads BullMQ's removals over time.
  return { count: option.count, age: option.age };
}

export function encodeJob(name: string, data: unknown, label: Label): wire.NewJob {
  const { opts } = label;
  if (typeof name !== "string") throw new TypeError("a job's name must be a string");
  return {
    value: JSON.stringify(data) ?? "{}",
    headers: [
      { key: "name", value: name.toWellFormed() },
      { key: LABEL, value: JSON.stringify(label) },
    ],
    key: optional(opts.group, ({ id }) => text("group.id", typeof id === "number" ? String(id) : id)),
    delay_ms: optional(opts.delay, delayMs) || undefined,
    priority: opts.priority || undefined,
    attempts: Math.max(1, opts.attempts ?? 0) + SPARE_DELIVERIES,
    // The worker names each pause. A stalled job has none.
    backoff_ms: 0,
    backoff_type: "fixed",
    ...uniqueness(label),
  };
}

/** The label of a job, unless another kind of producer has added it. */
export function labelOf(headers: wire.Header[] = []): Label | undefined {
  try {
    const label: Label = JSON.parse(headerValue(headers, LABEL) ?? "");
    return typeof label.opts.attempts === "number" ? label : undefined;
  } catch {
    return undefined;
  }
}

/** The id that a node knows. The prefix keeps it apart from a `jobId`. */
export function deduplicationKey(id: string): string {
  return `deduplication:${id}`;
}

function uniqueness({ id, opts }: Label): Pick<wire.NewJob, "id" | "unique_until" | "unique_ms"> {
  if (id !== undefined) return { id, unique_until: "removal" };
  if (!opts.deduplication) return {};
  const { ttl } = opts.deduplication;
  return { id: deduplicationKey(opts.deduplication.id), ...(ttl ? { unique_ms: ttl } : { unique_until: "end" }) };
}

/** A delay is often computed from a date, so it may have a fraction or be in the past. */
function delayMs(delay: number): number {
  return integer("delay", typeof delay === "number" ? Math.max(0, Math.ceil(delay)) : delay, 0);
}
