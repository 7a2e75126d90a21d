// QueueEvents and waitUntilFinished.
import { addAll, boom, emitted, gate, messageOf, pick } from "../stage.js";

export default {
  async "QueueEvents reports a completion"(t, queue) {
    const completed = emitted(await t.events(), "completed", 2);
    await queue.add("a", {});
    await queue.add("b", {}, { jobId: "mine", removeOnComplete: true });
    t.worker(async (job) => ({ name: job.name }));
    return (await completed).map(([event]) => event);
  },
  async "QueueEvents reports only the last failure, and once"(t, queue) {
    const [events, seen] = [await t.events(), []];
    events.on("failed", (event) => seen.push(event)).on("retries-exhausted", (event) => seen.push(event));
    await queue.add("a", {}, { attempts: 3 });
    await t.fail(3);
    await queue.add("b", {});
    await Promise.all([emitted(events, "completed"), t.work(1)]);
    return seen;
  },
  async "QueueEvents reports the failures that removeOnFail drops"(t, queue) {
    const failed = emitted(await t.events(), "failed", 20);
    await queue.addBulk(Array.from({ length: 20 }, (_, index) => ({ name: "a", data: {}, opts: { removeOnFail: index % 2 } })));
    t.worker(boom, { concurrency: 20 });
    return new Set((await failed).map(([{ jobId }]) => jobId)).size;
  },
  async "QueueEvents reports progress"(t, queue) {
    const [events, seen] = [await t.events(), []];
    events.on("progress", (event) => seen.push(event));
    await queue.add("a", {});
    t.worker(async (job) => {
      for (const progress of [50, 50, { done: true }]) await Promise.all([emitted(events, "progress"), job.updateProgress(progress)]);
    });
    await emitted(events, "completed");
    return seen;
  },
  async "QueueEvents begins at the present"(t, queue) {
    await queue.add("before", {});
    await t.work(1);
    const completed = emitted(await t.events(), "completed");
    await queue.add("after", {});
    t.worker();
    return pick((await completed)[0][0], "jobId", "returnvalue");
  },
  async "QueueEvents misses none of many jobs"(t, queue) {
    const completed = emitted(await t.events(), "completed", 200);
    await queue.addBulk(Array(200).fill({ name: "a", data: {} }));
    t.worker(undefined, { concurrency: 50 });
    return new Set((await completed).map(([{ jobId }]) => jobId)).size;
  },
  async "the events of a Queue"(_, queue) {
    const seen = [];
    for (const event of ["waiting", "paused", "resumed", "removed"]) queue.on(event, (it) => seen.push([event, it?.name ?? it]));
    const [job] = await addAll(queue, "a");
    await queue.pause();
    await queue.resume();
    await queue.remove(job.id);
    return seen;
  },

  async "waitUntilFinished returns the result"(t, queue) {
    const [events, job] = [await t.events(), await queue.add("a", 6, { attempts: 2 })];
    t.worker(async ({ data, attemptsMade }) => (attemptsMade === 0 ? boom() : { answer: data * 7 }));
    return [await job.waitUntilFinished(events), await job.waitUntilFinished(events)];
  },
  async "waitUntilFinished rejects with the reason"(t, queue) {
    const [events, job] = [await t.events(), await queue.add("a", {}, { jobId: "x" })];
    t.worker(boom);
    return messageOf(job.waitUntilFinished(events));
  },
  async "waitUntilFinished times out"(t, queue) {
    const [events, job] = [await t.events(), await queue.add("a", {})];
    t.worker(gate);
    return messageOf(job.waitUntilFinished(events, 200));
  },
};
