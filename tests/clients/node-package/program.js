// A program on the package of packaging/node, for tests/e2e/tests/wide/queues/node_package.rs. It fails if a check does, and exits by
// itself only if closing has left nothing behind.
//
//   calls PORT         makes each call of the package, on a new cluster whose locks last 3 s
//   failover PORT...   adds and completes jobs until its input ends, and prints a line for each completed one
import assert from "node:assert/strict";
import { on, once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";

import { Queue, UnrecoverableError, Worker } from "ottla";

const [command, ...ports] = process.argv.slice(2);
const nodes = ports.map((port) => ({ host: "127.0.0.1", port: Number(port) }));
const EMPTY = { waiting: 0, active: 0, delayed: 0, failed: 0 };

async function until(condition) {
  while (!(await condition())) await sleep(50);
}

/** The usual first program for BullMQ, with only its address changed. */
async function welcome(connection) {
  const sent = [];
  const sendWelcomeEmail = async (...values) => sent.push(values);

  const emailQueue = new Queue("email", { connection });
  await emailQueue.add(
    "welcome-email",
    { userId: 42, email: "user@example.com" },
    { attempts: 3, backoff: { type: "exponential", delay: 2000 }, delay: 0 },
  );
  const worker = new Worker(
    "email",
    async (job) => {
      await sendWelcomeEmail(job.data.userId, job.data.email);
    },
    { connection, concurrency: 10 },
  );

  const [job] = await once(worker, "completed");
  assert.deepEqual([job.name, sent], ["welcome-email", [[42, "user@example.com"]]]);
  await Promise.all([worker.close(), emailQueue.close()]);
}

/** The queue's own settings would be five attempts, and pauses from 2 s. */
async function retries(connection) {
  const times = [];
  // A page of dead jobs has only its beginning.
  const large = { text: "x".repeat(50_000) };
  const processors = {
    failing: (job) => {
      times.push(Date.now());
      throw new Error(`attempt ${job.attemptsMade + 1}`);
    },
    hopeless: () => Promise.reject(new UnrecoverableError("no such user")),
    outlastsItsLock: () => sleep(4000, { sent: true }),
  };
  // Both create the queue at once.
  const queue = new Queue("retries", { connection });
  const worker = new Worker("retries", (job) => processors[job.name](job), { connection, concurrency: 3 });
  const [failing, hopeless, slow] = await queue.addBulk([
    { name: "failing", data: 1, opts: { attempts: 3, backoff: { type: "exponential", delay: 300 } } },
    { name: "hopeless", data: large },
    { name: "outlastsItsLock", data: 3 },
  ]);
  await once(worker, "completed");
  await until(async () => (await queue.getFailed()).length === 2);
  await worker.close();

  assert.equal(times.length, 3);
  assert.ok(times[1] - times[0] >= 300 && times[2] - times[1] >= 600 && times[2] - times[0] < 6000, `${times}`);
  const failures = (await queue.getFailed()).map((job) => [job.id, job.data, job.attemptsMade, job.failedReason]);
  assert.deepEqual(failures.sort(), [
    [failing.id, 1, 3, "attempt 3"],
    [hopeless.id, large, 1, "no such user"],
  ]);
  const { attemptsMade, returnvalue } = await queue.getJob(slow.id);
  assert.deepEqual([attemptsMade, returnvalue], [1, { sent: true }]);
  assert.deepEqual([await failing.getState(), await slow.getState()], ["failed", "completed"]);
  await queue.close();
}

async function singleJobs(connection) {
  const queue = new Queue("single", { connection });
  const names = (jobs) => jobs.map((job) => job.name);
  await queue.pause();
  await queue.add("first", {}, { jobId: "once" });
  const promoted = await queue.add("promoted", {}, { delay: 3_600_000 });
  const removed = await queue.add("removed", {}, { delay: 7_200_000 });
  assert.equal(await queue.isPaused(), true);
  assert.deepEqual(await queue.getJobCounts(), { ...EMPTY, waiting: 1, delayed: 2 });
  assert.deepEqual([names(await queue.getWaiting()), names(await queue.getDelayed())], [["first"], ["promoted", "removed"]]);

  assert.equal((await queue.add("repeat", {}, { jobId: "once" })).duplicate, true);
  await removed.remove();
  await promoted.promote();
  await queue.resume();
  const ran = [];
  const worker = new Worker("single", (job) => ran.push(job.name), { connection, limiter: { max: 100, duration: 500 } });
  await until(async () => Object.values(await queue.getJobCounts()).every((count) => count === 0));
  assert.deepEqual(ran.sort(), ["first", "promoted"]);
  assert.deepEqual([await queue.getJob(removed.id), await queue.getJob("single:0:99")], [undefined, undefined]);
  assert.equal(await queue.remove(promoted.id), 0);
  await Promise.all([worker.close(), queue.close()]);
}

async function schedulers(connection) {
  const queue = new Queue("ticks", { connection });
  await assert.rejects(queue.upsertJobScheduler("wrong", { pattern: "0 25 * * *" }), { status: 400 });
  await queue.upsertJobScheduler("digest", { pattern: "0 8 1 1 *", tz: "Europe/Berlin" });
  await queue.upsertJobScheduler("often", { every: 1000 }, { name: "tick", data: [1], opts: { attempts: 2 } });
  const worker = new Worker("ticks", () => {}, { connection });
  const [job] = await once(worker, "completed");
  assert.deepEqual([job.name, job.data, job.opts.attempts], ["tick", [1], 2]);

  assert.deepEqual([await queue.removeJobScheduler("often"), await queue.removeJobScheduler("often")], [true, false]);
  assert.deepEqual((await queue.getJobSchedulers()).map(({ key, tz }) => [key, tz]), [["digest", "Europe/Berlin"]]);
  await Promise.all([worker.close(), queue.close()]);
}

async function order(connection) {
  const queue = new Queue("ordered", { connection, orderByKey: true, defaultJobOptions: { backoff: 100 } });
  await queue.addBulk([0, 1, 2].map((data) => ({ name: "step", data, opts: { group: { id: "ann" } } })));
  const failsAtFirst = (job) => assert.ok(job.data > 0 || job.attemptsMade > 0);
  const worker = new Worker("ordered", failsAtFirst, { connection, concurrency: 3 });
  const begun = [];
  for await (const [job] of on(worker, "active")) if (begun.push(job.data) === 4) break;
  assert.deepEqual(begun, [0, 0, 1, 2]);
  await Promise.all([worker.close(), queue.close()]);
}

async function calls() {
  await Promise.all([welcome, retries, singleJobs, schedulers, order].map((check) => check(nodes[0])));
}

async function failover() {
  const connection = { nodes };
  const queue = new Queue("email", { connection });
  const unsent = new Set();
  // The jobs take long enough for the worker to hold some at each fault. It has no listener for errors.
  const send = (job) => sleep(50).then(() => unsent.delete(job.data.userId));
  const worker = new Worker("email", send, { connection, concurrency: 10 });
  worker.on("completed", (job) => console.log(job.id));

  process.stdin.resume();
  for (let userId = 0; !process.stdin.readableEnded; userId++) {
    unsent.add(userId);
    // Each fault may cost a job an attempt or two.
    const options = { attempts: 10, backoff: { type: "exponential", delay: 100 }, delay: 0 };
    await Promise.all([queue.add("welcome-email", { userId }, options), sleep(10)]);
  }
  // The node that has hung may store an abandoned `add` at any later time, so the counts are not read again.
  let counts;
  await until(async () => {
    counts = await queue.getJobCounts();
    return counts.waiting + counts.active + counts.delayed === 0;
  });
  assert.deepEqual([[...unsent], counts], [[], EMPTY]);
  await Promise.all([worker.close(), queue.close()]);
}

await { calls, failover }[command]();
