// A program on BullMQ and the package of packaging/node, for tests/e2e/tests/wide/queues/node_package.rs. It fails if a check does, and
// exits by itself only if closing has left nothing behind.
//
//   calls PORT         checks what ../bullmq/guide cannot compare with Redis, on a new cluster whose locks last 3 s
//   failover PORT...   adds and completes jobs until its input ends, and prints a line for each completed one
import assert from "node:assert/strict";
import { on, once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";

import { Queue, QueueEvents, setDefaultBackendFactory, UnrecoverableError, Worker } from "bullmq";
import { ottlaBackend } from "ottla/bullmq-backend";

import { storedJobs } from "./stored.js";
import { connection, names, until } from "./support.js";

const [command, ...ports] = process.argv.slice(2);
const nodes = ports.map((port) => ({ host: "127.0.0.1", port: Number(port) }));
setDefaultBackendFactory(ottlaBackend({ nodes }));

/** The usual first program for BullMQ. */
async function welcome() {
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
async function retries() {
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
    { name: "hopeless", data: large, opts: { attempts: 3 } },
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

async function order() {
  const backend = ottlaBackend({ nodes, orderByKey: true });
  const queue = new Queue("ordered", { connection, defaultJobOptions: { attempts: 2, backoff: 100 } }, backend);
  await queue.addBulk(["ann", "ann", "ann", "bob"].map((id, index) => ({ name: `${id} ${index}`, data: {}, opts: { group: { id } } })));
  const failsAtFirst = async (job) => assert.ok(job.name !== "ann 0" || job.attemptsMade > 0);
  // The order is a setting of the queue, so it also holds for a worker without the option.
  const worker = new Worker("ordered", failsAtFirst, { connection, concurrency: 4 });
  const begun = [];
  for await (const [job] of on(worker, "active")) if (begun.push(job.name) === 5) break;
  assert.deepEqual(begun, ["ann 0", "bob 3", "ann 0", "ann 1", "ann 2"]);
  await Promise.all([worker.close(), queue.close()]);
}

/** Each group gets every job, and a retry concerns only its own. */
async function secondGroup() {
  const open = (backend) => {
    const ran = [];
    const failsAtFirst = async (job) => assert.ok(ran.push(job.name) > 1, "at first");
    const [queue, events] = [Queue, QueueEvents].map((Class) => new Class("orders", { connection }, backend));
    return { ran, queue, events, worker: new Worker("orders", failsAtFirst, { connection }, backend) };
  };
  const groups = [open(), open(ottlaBackend({ nodes, shareGroup: "billing" }))];
  await Promise.all(groups.map(({ events }) => events.waitUntilReady()));
  await groups[0].queue.add("paid", {}, { jobId: "order-7" });
  for (const { queue } of groups) await until(async () => (await queue.getFailedCount()) === 1);

  for (const { queue, events } of groups) {
    const job = await queue.getJob("order-7");
    assert.deepEqual([await job.getState(), job.failedReason], ["failed", "at first"]);
    await job.retry();
    await job.waitUntilFinished(events);
  }
  await groups[1].queue.add("shipped", {});
  for (const { ran, queue } of groups) {
    await until(async () => (await queue.getCompletedCount()) === 2);
    assert.deepEqual([ran, await queue.getFailedCount()], [["paid", "paid", "shipped"], 0]);
  }
  await Promise.all(groups.flatMap(({ worker, events, queue }) => [worker.close(), events.close(), queue.close()]));
}

/** The record of a retry is only for one group, and must have its priority all the same. */
async function retriedPriority() {
  const queue = new Queue("priorities", { connection });
  const retried = await queue.add("retried", {}, { priority: 5 });
  const failing = new Worker("priorities", () => Promise.reject(new Error("boom")), { connection });
  await once(failing, "failed");
  await failing.close();
  await queue.add("last", {}, { priority: 9 });
  await retried.retry();
  await queue.addBulk([{ name: "second", data: {}, opts: { priority: 1 } }, { name: "first", data: {} }]);

  const worker = new Worker("priorities", async () => {}, { connection });
  const ran = [];
  for await (const [job] of on(worker, "completed")) if (ran.push(job) === 4) break;
  assert.deepEqual(names(ran), ["first", "second", "retried", "last"]);
  await Promise.all([worker.close(), queue.close()]);
}

async function calls() {
  await Promise.all([welcome, retries, order, secondGroup, retriedPriority, storedJobs].map((check) => check(nodes[0])));
}

async function failover() {
  const queue = new Queue("email", { connection });
  const unsent = new Set();
  // The jobs take long enough for the worker to hold some at each fault. It has no listener for errors.
  const send = (job) => sleep(50).then(() => unsent.delete(job.data.userId));
  // Each fault may stall a job once or twice.
  const worker = new Worker("email", send, { connection, concurrency: 10, maxStalledCount: 10 });
  worker.on("completed", (job) => console.log(job.id));

  process.stdin.resume();
  for (let userId = 0; !process.stdin.readableEnded; userId++) {
    unsent.add(userId);
    await Promise.all([queue.add("welcome-email", { userId }), sleep(10)]);
  }
  // The node that has hung may store an abandoned `add` at any later time, so the counts are not read again.
  let counts;
  await until(async () => {
    counts = await queue.getJobCounts("waiting", "active", "delayed", "failed");
    return counts.waiting + counts.active + counts.delayed === 0;
  });
  assert.deepEqual([[...unsent], counts.failed], [[], 0]);
  await Promise.all([worker.close(), queue.close()]);
}

await { calls, failover }[command]();
