// Makes finished jobs wait again.
//
// A redrive would restart a job's attempts, and BullMQ counts them on. So a new record replaces the job, under the same id.
// It is added before the old job is removed, so that a failure loses none. Of several such records only the first runs.
//
// Ids belong to the topic, so only its own share group replaces jobs. The others redrive theirs.

import type { RetryOptions } from "bullmq";

import { unless } from "../errors.js";
import type * as wire from "../wire.js";
import { jobOfStatus } from "./job.js";
import { type Ending, endingOf } from "./notes.js";
import { encodeJob, labelOf } from "./options.js";
import { inBatches, type Status, type Store } from "./store.js";
import { unsupported } from "./unsupported.js";

/** A node skips a job with this header if a record from that offset on has its id. */
const ID_UNUSED_FROM = "ottla-id-unused-from";

/** The seconds for which a retry waits for the letter of a job that has just failed. */
const LETTER_WAIT = 15;

/** Each of `jobs` runs once more, however many calls retry it at the same time, or after one that was interrupted. */
export async function retry(store: Store, jobs: Status[], resets: RetryOptions = {}): Promise<void> {
  const isOwn = (job: Status) => !store.api.shareGroup && labelOf(job.record?.headers) !== undefined;
  for (const job of jobs) if (!isOwn(job)) await redrive(store, job);

  const own = jobs.filter(isOwn);
  const successors = await inBatches(own, (job) => successorOf(store, job, resets));
  await store.adder.add(successors.filter((successor) => successor !== undefined));
  await store.removeAll(own);
}

/** The counts with which a retried job begins. */
function pastAfterRetry(status: Status, { resetAttemptsMade, resetAttemptsStarted }: RetryOptions): Ending {
  const { attemptsMade, attemptsStarted, stalledCounter, stacktrace } = endingOf(status);
  return {
    attemptsMade: resetAttemptsMade ? 0 : attemptsMade,
    attemptsStarted: resetAttemptsStarted ? 0 : attemptsStarted,
    stacktrace,
    stalledCounter,
    delivery: 0,
  };
}

/** Resolves with nothing if a record has replaced the job already. */
async function successorOf(store: Store, status: Status, resets: RetryOptions): Promise<wire.NewJob | undefined> {
  const { id, name, data, opts, timestamp, progress, repeat } = jobOfStatus(status);
  const latest = await store.search(id);
  // A job keeps its timestamp, which tells it from a later one with its id.
  const label = labelOf(latest?.record?.headers);
  if (latest?.id !== status.id && label?.past && label.timestamp === timestamp) return undefined;

  const past = pastAfterRetry(status, resets);
  const first = labelOf(status.record?.headers)?.first ?? { partition: status.partition, offset: status.offset };
  const job = encodeJob(name, data, {
    opts: { ...opts, delay: undefined },
    timestamp,
    id,
    past,
    progress,
    first,
    repeat,
  });
  const conditions = [
    { key: ID_UNUSED_FROM, value: String(latest ? latest.offset + 1 : 0) },
    { key: "ottla-only-group", value: store.api.topic },
  ];
  return { ...job, headers: [...job.headers, ...conditions], unique_until: undefined };
}

/** The job's attempts begin again. */
async function redrive(store: Store, status: Status): Promise<void> {
  const { letter } = (status.state === "dying" && (await store.at(status, LETTER_WAIT))) || status;
  const what = store.api.shareGroup ? "this job with a shareGroup" : "another producer's job";
  if (!letter) throw unsupported(`retry of ${what}`, "use `ottla queue redrive`, or add another");
  await unless([404], store.api.call("POST", "/redrive", JSON.stringify(letter)));
}
