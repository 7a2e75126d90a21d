// Adding jobs: their data, ids, delays, priorities and prefixes.
import { setTimeout as sleep } from "node:timers/promises";

import { addAll, emitted, gate, HOUR, messageOf, names, pick } from "../stage.js";

export default {
  async "a job reaches its worker"(t, queue) {
    await queue.add("paint", { color: "red", at: new Date(0), gone: undefined });
    const [job] = await t.work(1);
    return [pick(job, "name", "data"), job.queueName === t.name, job.queueQualifiedName === `bull:${t.name}`];
  },
  async "a new job has the defaults"(_, queue) {
    const { id } = await queue.add("a", undefined);
    const fields = ["data", "delay", "priority", "progress", "attemptsMade", "attemptsStarted", "returnvalue"];
    const job = await queue.getJob(id);
    return [pick(job, ...fields, "failedReason", "stacktrace", "processedOn", "finishedOn"), JSON.stringify(job.opts)];
  },
  async "ids count from 1"(_, queue) {
    return (await addAll(queue, "abc")).map((job) => job.id);
  },
  async "jobs run in the order of addBulk"(t, queue) {
    const added = await queue.addBulk([..."abcde"].map((name) => ({ name, data: {} })));
    return [added.map((job) => job.id), names(await t.work(5)), await queue.addBulk([])];
  },
  async "a job keeps its timestamp"(_, queue) {
    const [now, given] = [await queue.add("a", {}), await queue.add("b", {}, { timestamp: 1234 })];
    return [(await queue.getJob(now.id)).timestamp === now.timestamp, (await queue.getJob(given.id)).timestamp];
  },
  async "options override defaultJobOptions"(t) {
    const queue = t.queue({ defaultJobOptions: { attempts: 3, backoff: 500, removeOnFail: 10 } });
    const { id } = await queue.add("a", {}, { attempts: 7 });
    return [(await queue.getJob(id)).opts, queue.defaultJobOptions];
  },
  "sizeLimit rejects a large job": (_, queue) => messageOf(queue.add("big", "x".repeat(100), { sizeLimit: 50 })),
  async "a large job is listed whole"(_, queue) {
    await queue.addBulk(Array(12).fill({ name: "a", data: "x".repeat(200_000), opts: { priority: 1 } }));
    return (await queue.getPrioritized()).map((job) => job.data.length);
  },

  async "jobId is the id"(t, queue) {
    const added = await queue.add("a", 1, { jobId: "order/17 ü" });
    return [added.id, (await queue.getJob("order/17 ü")).data, (await t.work(1))[0].id];
  },
  async "a repeated jobId is ignored"(_, queue) {
    const [, repeat] = await addAll(queue, ["first", "second"], { jobId: "x" });
    return [repeat.id, names(await queue.getWaiting()), await queue.count()];
  },
  async "of concurrent adds with one jobId, one counts"(t, queue) {
    await Promise.all([1, 2, 3].map(() => t.queue().add("once", {}, { jobId: "x" })));
    await queue.add("last", {});
    return names(await t.work(2));
  },
  async "a completed job keeps its jobId"(t, queue) {
    await queue.add("first", {}, { jobId: "x" });
    await t.work(1);
    await queue.add("second", {}, { jobId: "x" });
    return [(await queue.getJob("x")).name, await queue.count()];
  },
  async "removing a job frees its jobId"(t, queue) {
    await (await queue.add("first", {}, { jobId: "x", delay: HOUR })).remove();
    await queue.add("second", {}, { jobId: "x" });
    return names(await t.work(1));
  },
  async "removeOnComplete frees a jobId"(t, queue) {
    await queue.add("first", {}, { jobId: "x", removeOnComplete: true });
    await t.work(1);
    await queue.add("second", {}, { jobId: "x", removeOnComplete: true });
    return names(await t.work(1));
  },
  async "a jobId may end in a time"(t, queue) {
    const jobId = "sync-7-2027-01-04T10:00:00.000Z";
    await addAll(queue, ["first", "second"], { jobId });
    return [(await queue.getJob(jobId)).name, await queue.count(), (await t.work(1))[0].id];
  },
  async "a jobId is no integer and has no colon"(_, queue) {
    return Promise.all(["17", "a:b"].map((jobId) => messageOf(queue.add("a", {}, { jobId }))));
  },

  async "deduplication lasts until the job ends"(t, queue) {
    const options = { deduplication: { id: "sync" } };
    const [first, repeat] = await addAll(queue, ["first", "repeat"], options);
    const ran = await t.work(1);
    await queue.add("later", {}, options);
    return [repeat.id === first.id, names([...ran, ...(await t.work(1))]), ran[0].deduplicationId];
  },
  async "a failure ends deduplication too"(t, queue) {
    await queue.add("first", {}, { deduplication: { id: "sync" } });
    await t.fail(1);
    await queue.add("later", {}, { deduplication: { id: "sync" } });
    return names(await queue.getWaiting());
  },
  async "deduplication with a ttl outlasts the job"(t, queue) {
    const options = { deduplication: { id: "sync", ttl: HOUR } };
    await queue.add("first", {}, options);
    await t.work(1);
    await queue.add("repeat", {}, options);
    return queue.count();
  },
  async "deduplication ends with its ttl"(_, queue) {
    const options = { deduplication: { id: "sync", ttl: 300 } };
    await queue.add("first", {}, options);
    await sleep(400);
    await queue.add("later", {}, options);
    return names(await queue.getWaiting());
  },
  async getDeduplicationJobId(t, queue) {
    await queue.add("a", {}, { deduplication: { id: "sync" } });
    const before = await queue.getDeduplicationJobId("sync");
    await t.work(1);
    return [before, await queue.getDeduplicationJobId("sync")];
  },

  async "a delayed job waits for its time"(t, queue) {
    const { timestamp, delay } = await queue.add("a", {}, { delay: 700 });
    const [job] = await t.work(1);
    return [delay, job.processedOn - timestamp >= 700, job.opts.delay];
  },
  async "promote ends a delay"(t, queue) {
    const job = await queue.add("a", {}, { delay: HOUR });
    const before = await job.getState();
    await job.promote();
    return [before, await job.getState(), await messageOf(job.promote()), names(await t.work(1))];
  },

  async "lower priorities go first, and jobs without one before all"(t, queue) {
    for (const [name, priority] of Object.entries({ c: 10, a: 1, none: 0, d: 10, b: 5 })) await queue.add(name, {}, { priority });
    return names(await t.work(5));
  },
  async "an urgent job passes the backlog of a busy worker"(t, queue) {
    await addAll(queue, "abc", { priority: 9 });
    const busy = gate();
    const worker = t.worker(() => busy);
    const completed = emitted(worker, "completed", 4);
    await emitted(worker, "active");
    await queue.add("urgent", {}, { priority: 1 });
    busy.open();
    return names((await completed).map(([job]) => job));
  },
  async "jobs with a priority are prioritized, not waiting"(_, queue) {
    const [job] = await addAll(queue, "ab", { priority: 7 });
    await queue.add("c", {}, { priority: 2 });
    await queue.add("d", {});
    const counts = [await queue.getJobCounts("waiting", "prioritized"), await queue.getCountsPerPriority([0, 2, 7])];
    return [await job.getState(), counts, names(await queue.getPrioritized()), names(await queue.getWaiting())];
  },

  async "prefixes keep queues apart"(t, queue) {
    const other = t.queue({ prefix: "{app}" });
    await Promise.all([queue.add("plain", {}), other.add("prefixed", {})]);
    return [names(await t.work(1, undefined, { prefix: "{app}" })), names(await queue.getWaiting()), await other.count()];
  },
  async "a queue's name may have any character but a colon"(t) {
    await t.queue({}, `{${t.name} ü}`).add("a", {});
    const [[job]] = await emitted(t.worker(undefined, {}, `{${t.name} ü}`), "completed");
    return [job.name, await messageOf((async () => t.queue({}, "a:b"))())];
  },
};
