// The lists of a queue, whose pages are fetched as they are needed.

import { rejection } from "./errors.js";
import type { Query, QueueApi } from "./queue-api.js";
import type * as wire from "./wire.js";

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
