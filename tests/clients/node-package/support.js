// What the checks share.
import { setTimeout as sleep } from "node:timers/promises";

/** BullMQ requires this option, and the backend leaves it unused. */
export const connection = {};

export const names = (jobs) => jobs.map((job) => job.name);

export async function until(condition) {
  while (!(await condition())) await sleep(50);
}
