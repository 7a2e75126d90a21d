// The lists of a queue, whose pages are fetched as they are needed.

import { integer } from "./check.js";
import { rejection } from "./errors.js";
import { type Job, jobOfRecord, jobOfStatus, type Untyped } from "./job.js";
import { headerValue } from "./job-options.js";
import type { Query, QueueApi } from "./queue-api.js";
import { decodeSchedule, type JobScheduler } from "./scheduler.js";
import type * as wire from "./wire.js";

type Jobs = AsyncGenerator<Job<Untyped, Untyped, Untyped>>;

export async function* listJobs(api: QueueApi, state: "waiting" | "delayed"): Jobs {
  for await (const { items } of pages<wire.Page<wire.Job>>(api, "/jobs", { state })) {
    for (const job of items) {
      yield jobOfStatus(api, { ...job, record: job.record && (await whole(api, api.topic, job.record)) });
    }
  }
}

export async function* listDeadJobs(api: QueueApi): Jobs {
  for await (const { items, dead_letter_topic } of pages<wire.DeadPage>(api, "/dead")) {
    for (const { record } of items) {
      const letter = await whole(api, dead_letter_topic, record);
      const fact = (name: string) => headerValue(letter.headers, `__dlq.errors.${name}`);
      // A group has one list for all its topics.
      if (fact("topic") !== api.topic) continue;
      const job = jobOfRecord(api, `${api.topic}:${fact("partition")}:${fact("offset")}`, letter);
      job.attemptsMade = Number(fact("delivery.count") ?? 0);
      job.failedReason = fact("reason") ?? fact("message");
      yield job;
    }
  }
}

export async function* listSchedulers(api: QueueApi): AsyncGenerator<JobScheduler> {
  for await (const { items } of pages<wire.Page<wire.Schedule>>(api, "/schedules")) yield* items.map(decodeSchedule);
}

/** The items from the index `start` to `end`, which is included. -1 means the last. */
export async function slice<Item>(items: AsyncIterable<Item>, start: number, end: number): Promise<Item[]> {
  integer("start", start, 0);
  integer("end", end, -1);
  const found: Item[] = [];
  let index = 0;
  for await (const item of items) {
    if (index >= start) found.push(item);
    if (index++ === end) break;
  }
  return found;
}

/** Throws if a list or a count lacks the jobs of some partitions. */
export function checkAvailable(unavailable: number[] = []): void {
  if (unavailable.length === 0) return;
  throw rejection(503, `the leaders of these partitions do not respond: ${unavailable.join(", ")}`);
}

export async function* pages<Page extends wire.Page<unknown>>(api: QueueApi, route: string, query: Query = {}) {
  let cursor: string | undefined;
  do {
    const page = await api.call<Page>("GET", route, undefined, { ...query, cursor });
    checkAvailable(page.unavailable_partitions);
    yield page;
    cursor = page.cursor ?? undefined;
  } while (cursor !== undefined);
}

/** The records of a page share its size, so a large one is truncated there. */
export async function whole(api: QueueApi, topic: string, record: wire.Record): Promise<wire.Record> {
  if (!record.truncated) return record;
  const path = `/api/v1/topics/${topic}/partitions/${record.partition}/records/${record.offset}`;
  return api.cluster.send({ method: "GET", path });
}
