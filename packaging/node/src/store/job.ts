// One job as its record and its notes describe it.

import type { JobProgress, JobState, JobsOptions } from "bullmq";

import type * as wire from "../wire.js";
import { applyChanges } from "./changes.js";
import { finishedState } from "./finished.js";
import { foreignOptions, headerValue } from "./headers.js";
import { type Ending, endingOf, type Interim, interimOf, parseOrKeep } from "./notes.js";
import { type Label, labelOf, type Repeat } from "./options.js";
import { idOf, type Status } from "./store.js";

export interface Job extends Omit<Ending, "jobId" | "delivery" | "isExhausted" | "keep" | "isSkipped"> {
  id: string;
  name: string;
  data: unknown;
  opts: JobsOptions;
  timestamp: number;
  delay: number;
  priority: number;
  progress: JobProgress;
  stacktrace: string[];
  /** Present if a scheduler has added it. */
  repeat: Repeat | undefined;
}

export function stateOf(status: Status | undefined): JobState | "unknown" {
  switch (status?.state) {
    case "waiting":
      return priorityOf(status) > 0 ? "prioritized" : "waiting";
    case "delayed":
    case "retrying":
      return "delayed";
    case "active":
      return "active";
    case "cancelled":
      return "unknown";
    default:
      return (status && finishedState(status)) ?? "unknown";
  }
}

export function priorityOf({ record }: Pick<Status, "record">): number {
  return Number(headerValue(record?.headers ?? [], "ottla-priority") ?? 0);
}

/** The job in `record`. Without one, because retention has deleted it, the job has neither name nor data. */
export function jobOfRecord(place: wire.Place, record: wire.Record | null): Job {
  const headers = record?.headers ?? [];
  const label: Label = labelOf(headers) ?? { opts: foreignOptions(headers, record?.key) };
  return {
    id: label.id ?? idOf(place, record),
    name: headerValue(headers, "name") ?? headerValue(headers, "ottla-schedule") ?? "",
    data: dataOf(record),
    opts: label.opts,
    timestamp: label.timestamp ?? record?.timestamp ?? 0,
    delay: label.opts.delay ?? 0,
    priority: label.opts.priority ?? 0,
    progress: (label.progress ?? 0) as JobProgress,
    attemptsMade: 0,
    attemptsStarted: 0,
    stalledCounter: 0,
    stacktrace: [],
    repeat: label.repeat,
  };
}

export function dataOf(record: wire.Record | null): unknown {
  return record?.value_base64 ? Buffer.from(record.value_base64, "base64") : parseOrKeep(record?.value);
}

export function jobOfStatus(status: Status): Job {
  const job = jobOfRecord(status, status.record);
  const [past, interim] = [pastOf(status), interimOf(status)];
  restore(job, past, interim);
  const latest = (interim.attemptsStarted ?? 0) > past.attemptsStarted ? interim : past;
  if (stateOf(status) === "delayed") job.delay = latest.delay ?? job.delay;
  job.finishedOn ??= status.diedOn;
  if (status.state === "active") job.attemptsStarted = Math.max(job.attemptsStarted, job.attemptsMade + 1);
  return job;
}

/** Gives `job` what its workers have stored. */
export function restore(job: Job, ending: Ending, interim: Partial<Interim>): void {
  const { attemptsMade, stalledCounter, failedReason, stacktrace = [], processedOn, processedBy, finishedOn } = ending;
  Object.assign(job, { attemptsMade, stalledCounter, failedReason, stacktrace, processedOn, processedBy, finishedOn });
  job.attemptsStarted = Math.max(ending.attemptsStarted, interim.attemptsStarted ?? 0);
  job.progress = (interim.progress ?? job.progress) as JobProgress;
  if (interim.changes) job.data = applyChanges(job.data, interim.changes);
  if (job.attemptsStarted > 0) job.delay = 0;
  job.returnvalue = ending.returnvalue;
  job.isTooLong = ending.isTooLong;
}

/** The latest ending of a job, which may be that of the record which it replaces. */
function pastOf(status: Status): Ending {
  const past = labelOf(status.record?.headers)?.past;
  return past && !status.reason && !status.result && !finishedState(status) ? past : endingOf(status);
}
