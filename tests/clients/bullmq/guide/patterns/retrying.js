// Failures: attempts, backoffs, and retries by hand.
import { addAll, boom, HOUR, messageOf, names, pick, until } from "../stage.js";

/** Fails a job with `options` in each attempt, and tells whether its pauses were at least `least`. */
async function pausesOf(t, queue, options, least, workerOptions) {
  await queue.add("a", {}, { attempts: least.length + 1, ...options });
  const times = [];
  await t.fail(least.length + 1, () => boom(times.push(Date.now())), workerOptions);
  return least.map((pause, index) => times[index + 1] - times[index] >= pause);
}

export default {
  async "a job has one attempt by default"(t, queue) {
    const { id } = await queue.add("a", {});
    await t.fail(1);
    const job = await queue.getJob(id);
    return [await job.getState(), pick(job, "failedReason", "attemptsMade", "returnvalue"), job.finishedOn >= job.processedOn];
  },
  async "attempts count up, and see the last failure"(t, queue) {
    const { id } = await queue.add("a", {}, { attempts: 3 });
    const seen = [];
    await t.fail(3, async (job) => {
      seen.push([job.attemptsMade, job.failedReason, job.stacktrace?.length ?? 0]);
      throw new Error(`failure ${job.attemptsMade}`);
    });
    const job = await queue.getJob(id);
    return [seen, job.attemptsMade, job.failedReason, job.stacktrace.map((trace) => trace.split("\n")[0])];
  },
  async "a retry can succeed"(t, queue) {
    const { id } = await queue.add("a", {}, { attempts: 5 });
    await t.work(1, async (job) => (job.attemptsMade < 2 ? boom() : "at last"));
    return pick(await queue.getJob(id), "attemptsMade", "returnvalue", "failedReason");
  },
  async "a job may have many attempts"(t, queue) {
    const job = await queue.add("a", {}, { attempts: 30 });
    await t.fail(30);
    return [await job.getState(), (await queue.getJob(job.id)).attemptsMade];
  },
  async stackTraceLimit(t, queue) {
    const { id } = await queue.add("a", {}, { attempts: 3, stackTraceLimit: 1 });
    await t.fail(3, async (job) => Promise.reject(new Error(`failure ${job.attemptsMade}`)));
    return (await queue.getJob(id)).stacktrace.map((trace) => trace.split("\n")[0]);
  },
  async "UnrecoverableError ends the attempts"(t, queue) {
    const job = await queue.add("a", {}, { attempts: 5 });
    const [failed] = await t.fail(1, async () => Promise.reject(new t.library.UnrecoverableError("no such user")));
    return [await job.getState(), pick(failed, "attemptsMade", "failedReason")];
  },
  "a fixed backoff": (t, queue) => pausesOf(t, queue, { backoff: 300 }, [300, 300]),
  "an exponential backoff": (t, queue) => pausesOf(t, queue, { backoff: { type: "exponential", delay: 200 } }, [200, 400, 800]),
  "a backoff with jitter": (t, queue) => pausesOf(t, queue, { backoff: { type: "fixed", delay: 600, jitter: 0.5 } }, [300, 300]),
  async "an exponential backoff doubles exactly"(t, queue) {
    await queue.add("a", {}, { attempts: 4, backoff: { type: "exponential", delay: 20 } });
    return (await t.fail(3)).map((job) => job.delay);
  },
  async "a job in its backoff is delayed, and can be promoted"(t, queue) {
    const job = await queue.add("a", {}, { attempts: 2, backoff: 5 * HOUR });
    await t.fail(1);
    const during = [await job.getState(), (await queue.getDelayed()).map((it) => it.failedReason), await queue.getFailedCount()];
    await job.promote();
    return [during, (await t.work(1))[0].attemptsMade];
  },
  async "a job has the delay of its backoff, or of moveToDelayed"(t, queue) {
    const job = await queue.add("a", {}, { attempts: 3, backoff: { type: "exponential", delay: HOUR } });
    const hours = [];
    const look = async () => hours.push(Math.round((await queue.getJob(job.id)).delay / HOUR));
    t.worker(async (it, token) => {
      if (it.attemptsMade < 2) return boom();
      await it.moveToDelayed(Date.now() + 5 * HOUR, token);
      throw new t.library.DelayedError();
    });
    for (const started of [1, 2, 3]) {
      if (started > 1) await job.promote();
      await until(async () => (await queue.getJob(job.id)).attemptsStarted === started && job.isDelayed());
      await look();
    }
    return hours;
  },
  async "a custom backoff strategy"(t, queue) {
    const calls = [];
    const backoffStrategy = async (attemptsMade, type, error, job) => {
      calls.push([attemptsMade, type, error.message, job.name]);
      return attemptsMade * 200;
    };
    return [await pausesOf(t, queue, { backoff: { type: "mine" } }, [200, 400], { settings: { backoffStrategy } }), calls];
  },
  async "a strategy ends the attempts with -1"(t, queue) {
    const job = await queue.add("a", {}, { attempts: 5, backoff: { type: "custom" } });
    await t.fail(1, boom, { settings: { backoffStrategy: () => -1 } });
    return job.getState();
  },

  async "retry makes a failed job wait again"(t, queue) {
    const { id } = await queue.add("a", { n: 1 });
    await t.fail(1);
    await (await queue.getJob(id)).retry();
    const between = [await queue.getJobState(id), await queue.getFailedCount(), (await queue.getJob(id)).failedReason];
    return [between, pick((await t.work(1))[0], "id", "data", "attemptsMade"), await queue.getJobState(id)];
  },
  async "updateData changes a part of large data, for later attempts and a retry"(t, queue) {
    const html = "x".repeat(5000);
    const job = await queue.add("a", { mail: { html, draft: true }, steps: [] }, { attempts: 2 });
    await t.fail(2, async (it) => {
      delete it.data.mail.draft;
      await it.updateData({ ...it.data, steps: [...it.data.steps, it.attemptsMade] });
      await boom();
    });
    await job.retry();
    const [{ data }] = await t.work(1);
    return [data.mail.html === html, Object.keys(data.mail), data.steps];
  },
  async "a job that is retried several times at once runs once"(t, queue) {
    const jobs = [await queue.add("a", {}), await queue.add("b", {}, { jobId: "x" })];
    await t.fail(2);
    await Promise.allSettled([...jobs, ...jobs].map((job) => job.retry()).concat(queue.retryJobs()));
    const states = await Promise.all(jobs.map((job) => job.getState()));
    await queue.add("last", {});
    const ran = [];
    t.worker(async (job) => void ran.push(job.name));
    await until(() => ran.includes("last"));
    return [states, ran.sort(), await queue.getFailedCount()];
  },
  async "retry keeps the progress"(t, queue) {
    const job = await queue.add("a", {});
    await t.fail(1, (it) => it.updateProgress(50).then(boom));
    await job.retry();
    return [(await queue.getJob(job.id)).progress, (await t.work(1))[0].progress];
  },
  async "retry does not renew the attempts"(t, queue) {
    const job = await queue.add("a", {}, { attempts: 2, jobId: "x" });
    await t.fail(2);
    await job.retry();
    const [failed] = await t.fail(1);
    return [failed.attemptsMade, await job.getState(), (await queue.getFailed()).map((it) => it.id)];
  },
  async "retry with resetAttemptsMade does"(t, queue) {
    const job = await queue.add("a", {}, { attempts: 2 });
    await t.fail(2);
    await job.retry("failed", { resetAttemptsMade: true });
    return (await t.fail(2)).map((failed) => failed.attemptsMade);
  },
  async "retry of a completed job"(t, queue) {
    const job = await queue.add("a", {});
    const early = await messageOf(job.retry());
    await t.work(1, async () => 1);
    await job.retry("completed");
    await t.work(1, async () => 2);
    return [early, (await queue.getJob(job.id)).returnvalue, await queue.getCompletedCount()];
  },
  async retryJobs(t, queue) {
    await addAll(queue, "abc");
    await t.fail(3);
    await queue.retryJobs();
    return [await queue.getJobCounts("failed", "waiting"), names(await t.work(3)).sort()];
  },
};
