// Workers: results, progress, concurrency, pausing, closing, limits and stalls.
import { addAll, emitted, gate, HOUR, messageOf, names, pick, until } from "../stage.js";

/** Has a worker take the next job and vanish. */
async function abandon(t, options) {
  const worker = t.worker(gate, { ...t.shortLocks, ...options });
  await emitted(worker, "active");
  await worker.close(true);
}

export default {
  async "logs and metrics fail no job"(t, queue) {
    await queue.add("a", {}, { keepLogs: 5 });
    const metrics = { maxDataPoints: t.library.MetricsTime.ONE_WEEK };
    return (await t.work(1, (job) => job.log("a line").then(() => "done"), { metrics }))[0].returnvalue;
  },
  async "the global concurrency limits all workers together"(t, queue) {
    await queue.setGlobalConcurrency(2);
    await addAll(queue, "abcdef");
    const running = { now: 0, most: 0 };
    const count = async () => {
      running.most = Math.max(running.most, ++running.now);
      await until(() => running.most >= 2);
      await queue.getActiveCount();
      running.now--;
    };
    for (let worker = 0; worker < 2; worker++) t.worker(count, { concurrency: 3 });
    await until(async () => (await queue.getCompletedCount()) === 6);
    const limit = await queue.getGlobalConcurrency();
    await queue.removeGlobalConcurrency();
    return [running.most, limit, await queue.getGlobalConcurrency()];
  },
  async "a list with a large result can be written as JSON"(t, queue) {
    await addAll(queue, "ab");
    await t.work(2, async (job) => (job.name === "a" ? "x".repeat(5000) : "short"));
    const jobs = JSON.parse(JSON.stringify(await queue.getCompleted()));
    return [names(jobs), jobs[0].returnvalue];
  },
  async "a result is stored"(t, queue) {
    const { id } = await queue.add("a", {});
    await t.work(1, async () => ({ sent: [1, "ü"] }));
    const job = await queue.getJob(id);
    const isOrdered = job.timestamp <= job.processedOn && job.processedOn <= job.finishedOn;
    return [pick(job, "returnvalue", "attemptsMade", "attemptsStarted"), isOrdered, await job.isCompleted()];
  },
  async "results keep their types"(t, queue) {
    const results = [undefined, null, 0, "", "17", false];
    const jobs = await queue.addBulk(results.map((_, data) => ({ name: "a", data })));
    await t.work(results.length, async (job) => results[job.data]);
    return Promise.all(jobs.map(async ({ id }) => (await queue.getJob(id)).returnvalue));
  },
  async "a processor gets its job and a token"(t, queue) {
    await queue.add("a", {});
    const look = async (job, token) => [await job.getState(), job.attemptsMade, job.attemptsStarted, token === job.token];
    const [job] = await t.work(1, look, { name: "ann" });
    return [job.returnvalue, job.processedBy];
  },
  async "the events of a worker"(t, queue) {
    await queue.add("a", {});
    const [worker, seen] = [t.worker(async (job) => job.updateProgress(5).then(() => "done")), []];
    for (const event of ["active", "progress", "completed"]) worker.on(event, (job, ...rest) => seen.push([event, job.name, ...rest]));
    for (const event of ["closing", "closed"]) worker.on(event, () => seen.push(event));
    await Promise.all([emitted(worker, "completed"), emitted(worker, "drained")]);
    await worker.close();
    return seen;
  },
  async "others see the progress of a running job"(t, queue) {
    const { id } = await queue.add("a", {});
    const [job] = await t.work(1, async (job) => {
      await job.updateProgress({ step: 2 });
      return (await queue.getJob(id)).progress;
    });
    return [job.returnvalue, (await queue.getJob(id)).progress];
  },

  async "concurrency limits the running jobs"(t, queue) {
    await addAll(queue, "abcde");
    await emitted(t.worker(gate, { concurrency: 3 }), "active", 3);
    return [await queue.getJobCounts("active", "waiting"), names(await queue.getActive())];
  },
  async "concurrency can be raised"(t, queue) {
    await addAll(queue, "abc");
    const all = gate();
    let running = 0;
    const worker = t.worker(async (job) => job.name === "a" ? void (worker.concurrency = 2) : (++running === 2 ? all.open() : all));
    await emitted(worker, "completed", 3);
    return [worker.concurrency, running];
  },
  async "two workers share the jobs"(t, queue) {
    await addAll(queue, "ab");
    const begun = await Promise.all([t.worker(gate), t.worker(gate)].map((worker) => emitted(worker, "active")));
    return names(begun.map(([[job]]) => job)).sort();
  },
  async "autorun false waits for run"(t, queue) {
    await queue.add("a", {});
    const worker = t.worker(undefined, { autorun: false });
    await worker.waitUntilReady();
    const before = [worker.isRunning(), await queue.getWaitingCount()];
    worker.run();
    await emitted(worker, "completed");
    return [before, worker.isRunning()];
  },
  async "close waits for the running job, and leaves the next"(t, queue) {
    const [first, second] = await addAll(queue, "ab");
    const busy = gate();
    const worker = t.worker(() => busy);
    await emitted(worker, "active");
    const closing = worker.close();
    busy.open();
    await closing;
    return [await first.getState(), await second.getState()];
  },
  async "closing an idle worker costs no attempt"(t, queue) {
    const worker = t.worker(undefined);
    await emitted(worker, "drained");
    await worker.close();
    await queue.add("a", {});
    return pick((await t.work(1))[0], "attemptsMade", "attemptsStarted", "stalledCounter");
  },
  async "a paused worker takes no job"(t, queue) {
    const worker = t.worker();
    await emitted(worker, "drained");
    await worker.pause();
    const job = await queue.add("a", {});
    const during = [worker.isPaused(), await job.getState(), worker.isRunning()];
    await Promise.all([emitted(worker, "completed"), worker.resume()]);
    return [during, worker.isPaused()];
  },
  async "a paused queue delivers no job"(t, queue) {
    await queue.pause();
    const job = await queue.add("a", {});
    const worker = t.worker();
    await emitted(worker, "drained");
    const during = [await queue.isPaused(), await job.getState(), await queue.getWaitingCount()];
    await Promise.all([emitted(worker, "completed"), queue.resume()]);
    return [during, await queue.isPaused()];
  },
  async "cancelJob aborts the signal"(t, queue) {
    const { id } = await queue.add("a", {});
    const running = gate();
    const worker = t.worker((_job, _token, signal) => {
      running.open();
      return new Promise((_, reject) => signal.addEventListener("abort", () => reject(new Error(signal.reason))));
    });
    await running;
    const found = [worker.cancelJob("other"), worker.cancelJob(id, "enough")];
    return [found, (await emitted(worker, "failed"))[0][1].message];
  },
  async "an active job cannot be removed"(t, queue) {
    const job = await queue.add("a", {});
    await emitted(t.worker(gate), "active");
    return [await messageOf(job.remove()), await queue.remove(job.id)];
  },

  async "a limiter holds over all workers"(t, queue) {
    await addAll(queue, "abcde");
    const [times, done] = [[], gate()];
    const note = async () => times.push(Date.now()) === 5 && done.open();
    for (const _ of [1, 2]) t.worker(note, { limiter: { max: 2, duration: 1000 }, concurrency: 5 });
    await done;
    return times[4] - times[0] >= 1400;
  },
  async "a global rate limit can be set and removed"(_, queue) {
    await queue.setGlobalRateLimit(5, 2000);
    const limit = await queue.getGlobalRateLimit();
    await queue.removeGlobalRateLimit();
    return [limit, await queue.getGlobalRateLimit()];
  },
  async "a limiter does not lift the global rate limit"(t, queue) {
    await queue.setGlobalRateLimit(1, 10_000);
    await t.worker(undefined, { limiter: { max: 100, duration: 1000 } }).waitUntilReady();
    return queue.getGlobalRateLimit();
  },
  async "a limiter outlasts the global rate limit"(t, queue) {
    const worker = t.worker(undefined, { limiter: { max: 1, duration: 300 } });
    await emitted(worker, "drained");
    await queue.setGlobalRateLimit(1, HOUR);
    await queue.removeGlobalRateLimit();
    const [completed, began] = [emitted(worker, "completed", 3), Date.now()];
    await queue.addBulk([..."abc"].map((name) => ({ name, data: {} })));
    await completed;
    return Date.now() - began >= 300;
  },

  async "moveToDelayed uses no attempt"(t, queue) {
    await queue.add("a", {});
    const times = [];
    const [job] = await t.work(1, async (job, token) => {
      if (times.push(Date.now()) === 4) return;
      await job.moveToDelayed(Date.now() + 200, token);
      throw new t.library.DelayedError();
    });
    return [pick(job, "attemptsMade", "attemptsStarted", "stalledCounter", "failedReason"), times[3] - times[0] >= 600];
  },
  async "a job that is put off is delayed"(t, queue) {
    const job = await queue.add("a", {});
    await queue.add("b", {});
    await t.work(1, async (job, token) => {
      if (job.name === "b") return;
      await job.moveToDelayed(Date.now() + HOUR, token);
      throw new t.library.DelayedError();
    });
    return [await job.getState(), names(await queue.getDelayed()), await queue.getDelayedCount()];
  },
  async "moveToWait uses no attempt"(t, queue) {
    await queue.add("a", {});
    const [job] = await t.work(1, async (job, token) => {
      if (job.attemptsStarted > 1) return;
      await job.moveToWait(token);
      throw new t.library.WaitingError();
    });
    return pick(job, "attemptsMade", "attemptsStarted");
  },
  async "a job in steps continues where it was"(t, queue) {
    await queue.add("a", { step: 0 }, { attempts: 2 });
    const steps = [];
    await t.work(1, async (job, token) => {
      const { step } = job.data;
      steps.push(step);
      await job.updateData({ step: step + 1 });
      if (step === 1) throw new Error("boom");
      if (step === 3) return;
      await job.moveToDelayed(Date.now() + 50, token);
      throw new t.library.DelayedError();
    });
    return steps;
  },

  async "a stalled job runs again, although it has one attempt"(t, queue) {
    await queue.add("a", {});
    await abandon(t);
    const worker = t.worker(undefined, t.shortLocks);
    const [[[stalledId]], [[job]]] = await Promise.all([emitted(worker, "stalled"), emitted(worker, "completed")]);
    return [stalledId, pick(job, "attemptsMade", "attemptsStarted", "stalledCounter")];
  },
  async "a job fails beyond maxStalledCount"(t, queue) {
    const job = await queue.add("a", {}, { attempts: 3 });
    await abandon(t, { maxStalledCount: 0 });
    const [failed] = await t.fail(1, async () => {}, { ...t.shortLocks, maxStalledCount: 0 });
    return [failed.failedReason, await job.getState()];
  },
};
