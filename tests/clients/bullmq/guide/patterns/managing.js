// Getters, counts, and the ways to remove jobs.
import { setTimeout as sleep } from "node:timers/promises";

import { addAll, boom, emitted, gate, HOUR, messageOf, names } from "../stage.js";

/** Completes a job for each of `names`. Redis orders those of one millisecond by their ids. */
async function complete(t, queue, names, options, workerOptions) {
  const jobs = await addAll(queue, names, options);
  await t.work(jobs.length, () => sleep(3), workerOptions);
  return jobs;
}

/** Puts one job into each state. */
async function fill(t, queue) {
  await addAll(queue, ["completed", "failed", "active"]);
  const worker = t.worker(async ({ name }) => (name === "active" ? gate() : name === "failed" && boom()));
  await Promise.all([emitted(worker, "active", 3), emitted(worker, "failed")]);
  await queue.add("waiting", {});
  await queue.add("delayed", {}, { delay: HOUR });
  await queue.add("prioritized", {}, { priority: 1 });
}

export default {
  "the counts of a new queue": (_, queue) => queue.getJobCounts(),
  async "the counts of each state"(t, queue) {
    await fill(t, queue);
    return [await queue.getJobCounts(), await queue.count(), await queue.getJobCountByTypes("completed", "failed")];
  },
  async "the lists and the states of each state"(t, queue) {
    await fill(t, queue);
    const types = ["completed", "failed", "active", "wait", "delayed", "prioritized"];
    const lists = await Promise.all(types.map((type) => queue.getJobs(type)));
    return [lists.map(names), await Promise.all(lists.map(([job]) => job.getState())), names(await queue.getJobs()).sort()];
  },
  async "an unknown job"(_, queue) {
    return [await queue.getJob("99"), await queue.getJob("nope"), await queue.getJobState("99"), await queue.remove("99")];
  },
  async "ranges of waiting jobs"(_, queue) {
    await addAll(queue, "abcde");
    const lists = [queue.getWaiting(1, 2), queue.getWaiting(3), queue.getJobs("waiting", 0, 1), queue.getJobs(["waiting"], 0, 1, true)];
    return (await Promise.all(lists)).map(names);
  },
  async "delayed jobs are listed from the soonest"(_, queue) {
    for (const [name, hours] of Object.entries({ c: 3, a: 1, b: 2 })) await queue.add(name, {}, { delay: hours * HOUR });
    return names(await queue.getDelayed());
  },
  async "completed jobs are listed from the newest"(t, queue) {
    await complete(t, queue, "abc");
    return [names(await queue.getCompleted()), names(await queue.getCompleted(0, 0)), names(await queue.getJobs("completed", 0, 1, true))];
  },
  async "failed jobs are listed from the newest"(t, queue) {
    await addAll(queue, "abc");
    await t.fail(3, (job) => sleep(3).then(() => Promise.reject(new Error(job.name))));
    return (await queue.getFailed()).map((job) => [job.id, job.failedReason, job.attemptsMade]);
  },
  async getWorkersCount(t, queue) {
    await Promise.all([t.worker(), t.worker(undefined, { name: "ann" })].map((worker) => emitted(worker, "drained")));
    return queue.getWorkersCount();
  },

  async "remove a waiting job"(t, queue) {
    const [first] = await addAll(queue, "ab");
    return [await queue.remove(first.id), await queue.getJob(first.id), await first.getState(), names(await t.work(1))];
  },
  async "remove finished jobs"(t, queue) {
    const jobs = await addAll(queue, ["failed", "completed"]);
    await t.work(1, async (job) => job.name === "failed" && boom());
    for (const job of jobs) await job.remove();
    return [await queue.getJobCounts("completed", "failed", "waiting"), await Promise.all(jobs.map((job) => job.getState()))];
  },
  async "removeOnComplete: true"(t, queue) {
    const [job] = await complete(t, queue, "a", { removeOnComplete: true });
    return [await queue.getJob(job.id), await job.getState(), await queue.getCompletedCount()];
  },
  async "removeOnComplete with a count"(t, queue) {
    const jobs = await complete(t, queue, "abcd", { removeOnComplete: 2 });
    return [names(await queue.getCompleted()), await Promise.all(jobs.map((job) => job.getState()))];
  },
  async "removeOnComplete with an age"(t, queue) {
    await complete(t, queue, "a", { removeOnComplete: { age: 1 } });
    await sleep(1100);
    await complete(t, queue, "b", { removeOnComplete: { age: 1 } });
    return names(await queue.getCompleted());
  },
  async "removeOnComplete of a worker"(t, queue) {
    await complete(t, queue, "abc", {}, { removeOnComplete: { count: 1 } });
    return names(await queue.getCompleted());
  },
  async removeOnFail(t, queue) {
    const gone = await queue.add("gone", {}, { removeOnFail: true });
    await addAll(queue, "abc", { removeOnFail: 2 });
    await t.fail(4, () => sleep(3).then(boom));
    return [await gone.getState(), names(await queue.getFailed())];
  },

  async "drain removes what waits"(t, queue) {
    await fill(t, queue);
    await queue.drain();
    return queue.getJobCounts();
  },
  async "drain removes delayed jobs if asked"(t, queue) {
    await fill(t, queue);
    await queue.drain(true);
    return queue.getJobCounts();
  },
  async "clean obeys its grace and its limit"(t, queue) {
    await complete(t, queue, "abc");
    await sleep(5);
    return [await queue.clean(HOUR, 0), await queue.clean(0, 2), names(await queue.getCompleted())];
  },
  async "clean of each state"(t, queue) {
    await fill(t, queue);
    await sleep(5);
    const cleaned = [];
    for (const type of ["failed", "wait", "delayed", "prioritized"]) cleaned.push(await queue.clean(0, 0, type));
    return [cleaned, await queue.getJobCounts()];
  },
  async "clean brings back no job that a rule has removed"(t, queue) {
    await complete(t, queue, "abcd", { removeOnComplete: 2 });
    await sleep(5);
    return [await queue.clean(0, 0), await queue.getCompletedCount()];
  },
  async promoteJobs(_, queue) {
    await addAll(queue, "ab", { delay: HOUR });
    await queue.promoteJobs();
    return queue.getJobCounts("delayed", "waiting");
  },
  async "obliterate leaves nothing"(t, queue) {
    await queue.add("failed", {}, { jobId: "x" });
    await t.fail(1);
    await queue.add("waiting", {});
    await queue.upsertJobScheduler("yearly", { pattern: "0 0 1 1 *" });
    await queue.pause();
    await queue.obliterate();
    const after = [await queue.getJobCounts(), await queue.getJobSchedulersCount(), await queue.isPaused()];
    return [after, (await queue.add("a", {})).id, (await queue.add("b", {}, { jobId: "x" })).id, names(await t.work(2))];
  },
  async "obliterate needs force for active jobs"(t, queue) {
    await queue.add("a", {});
    const worker = t.worker(gate);
    await emitted(worker, "active");
    const refusal = await messageOf(queue.obliterate());
    await worker.close(true);
    await queue.obliterate({ force: true });
    return [refusal, await queue.getJobCounts()];
  },
  async "a worker and another Queue outlast obliterate"(t, queue) {
    const [worker, other] = [t.worker(), t.queue()];
    await Promise.all([emitted(worker, "drained"), other.waitUntilReady()]);
    await queue.obliterate();
    const [[[job]]] = await Promise.all([emitted(worker, "completed"), other.add("a", {})]);
    return job.name;
  },
};
