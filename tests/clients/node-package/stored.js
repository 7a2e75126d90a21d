// The jobs that the imports `ottla` and `ottla/bullmq` of 0.6 have stored are listed and run by the backend.
//
// stored.json has the bodies of their requests: the queue's settings, its jobs, a worker's verdicts on the first three, and a schedule.
import assert from "node:assert/strict";
import { once } from "node:events";

import { withBackend } from "bullmq";
import { ottlaBackend } from "ottla/bullmq-backend";

import stored from "./stored.json" with { type: "json" };
import { connection, names, until } from "./support.js";

const MINUTE = 60_000;

export async function storedJobs(node) {
  await store(node, "plain", stored.ottla, ["plain", "audit"]);
  await store(node, "labelled", stored["ottla/bullmq"], ["labelled"]);
  await Promise.all([checkJobs(node, "plain"), checkJobs(node, "plain", "audit"), checkJobs(node, "labelled")]);
  await Promise.all([checkScheduler(node, "plain-ticks"), checkScheduler(node, "labelled-ticks")]);
}

async function request({ host, port }, method, path, body) {
  const response = await fetch(`http://${host}:${port}/api/v1/queues/${path}`, { method, body: JSON.stringify(body) });
  const json = await response.json();
  assert.ok(response.ok, `${method} ${path}: ${json.message}`);
  return json;
}

async function store(node, name, { settings, jobs, verdicts, schedule }, groups) {
  for (const group of groups) await request(node, "PUT", `${name}?group=${group}`, settings);
  await request(node, "POST", `${name}/jobs`, { jobs });
  for (const group of groups) {
    for (const verdict of verdicts) {
      const { jobs: [{ receipt }] } = await request(node, "POST", `${name}/take?group=${group}&wait=15`);
      await request(node, "POST", `${name}/take?group=${group}&max=0`, { acknowledge: [{ receipt, ...verdict }] });
    }
  }
  await request(node, "PUT", `${name}-ticks`, settings);
  await request(node, "PUT", `${name}-ticks/schedules/often`, schedule);
}

async function checkJobs(node, name, shareGroup = name) {
  const { Queue, Worker } = withBackend(ottlaBackend({ ...node, shareGroup }));
  const queue = new Queue(name, { connection });
  const listed = async (state, field) => (await queue.getJobs(state, 0, -1, true)).map((job) => [job.id, job.name, field(job)]);
  assert.deepEqual(await listed("completed", (job) => job.returnvalue), [["1", "completed", { sent: true }]]);
  assert.deepEqual(await listed("failed", (job) => [job.failedReason, job.attemptsMade]), [["2", "dead", ["boom", 1]]]);
  assert.deepEqual(await listed("delayed", (job) => job.attemptsMade), [["3", "retrying", 1], ["6", "delayed", 0]]);
  assert.deepEqual(await listed("waiting", (job) => job.opts.group), [["4", "behind", { id: "ann" }], ["5", "waiting", undefined]]);
  const retrying = await queue.getJob("3");
  assert.deepEqual([retrying.data, retrying.failedReason, retrying.opts.attempts], [{ to: "ann" }, "boom", 3]);
  assert.deepEqual(retrying.opts.backoff, { type: "exponential", delay: 10 * MINUTE });

  const ran = [];
  const processor = async (job) => assert.ok(ran.push(job) && job.name !== "retrying");
  const worker = new Worker(name, processor, { connection, concurrency: 5 });
  const step = (event, action) => Promise.all([once(worker, event), action]);
  await step("completed");
  await step("completed", queue.getJob("6").then((job) => job.promote()));
  await step("completed", queue.getJob("2").then((job) => job.retry()));
  await step("failed", retrying.promote());
  // The second pause is twice the first, less the jitter.
  const pause = (await request(node, "GET", `${name}/jobs/0/2?group=${shareGroup}`)).until - Date.now();
  assert.ok(pause > 15 * MINUTE && pause <= 20 * MINUTE, `${pause}`);
  await step("completed", retrying.promote());

  assert.deepEqual(names(ran), ["waiting", "delayed", "dead", "retrying", "retrying", "behind"]);
  await until(async () => (await queue.getFailedCount()) === 1);
  assert.deepEqual(await listed("failed", (job) => job.attemptsMade), [["3", "retrying", 3]]);
  await Promise.all([worker.close(), queue.close()]);
}

async function checkScheduler(node, name) {
  const { Queue, Worker } = withBackend(ottlaBackend(node));
  const queue = new Queue(name, { connection });
  const [{ key, every, template }] = await queue.getJobSchedulers();
  const backoff = { type: "fixed", delay: 50 };
  assert.deepEqual([key, every, template], ["often", 1000, { data: [1], opts: { attempts: 2, backoff } }]);

  const worker = new Worker(name, async (job) => assert.ok(job.attemptsMade > 0), { connection });
  const [job] = await once(worker, "completed");
  assert.deepEqual([job.name, job.data, job.attemptsMade, job.opts.backoff], ["tick", [1], 2, backoff]);
  assert.equal(await queue.removeJobScheduler("often"), true);
  await Promise.all([worker.close(), queue.close()]);
}
