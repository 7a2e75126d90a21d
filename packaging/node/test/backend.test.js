// The requests of BullMQ on `ottla/bullmq-backend`. tests/clients/bullmq/guide compares its results with those on Redis.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Queue, Worker } from "bullmq";

import { ottlaBackend } from "../dist/cjs/backend/index.js";
import { events, MockNode } from "./mock.js";

const boom = () => Promise.reject(new Error("boom"));

/** A node with `count` jobs that have these options. */
async function nodeWithJobs(t, count, opts = {}) {
  const node = await MockNode.start(t);
  node.intercept = ({ route }) => (route === "GET" ? [200, { prioritized: 0, settings: {} }] : undefined);
  offer(node, count, opts);
  return node;
}

function offer(node, count, opts) {
  const headers = [{ key: "bullmq", value: JSON.stringify({ opts: { attempts: 1, ...opts } }) }];
  node.offer(...Array.from({ length: count }, (_, offset) => ({ partition: 0, offset, headers })));
}

function startWorker(t, node, processor, options) {
  const worker = new Worker("mail", processor, { connection: {}, ...options }, ottlaBackend(node.address));
  t.after(() => worker.close(true));
  return worker;
}

test("one request acknowledges a round of jobs, and takes the next", async (t) => {
  const node = await nodeWithJobs(t, 30);
  const worker = startWorker(t, node, async () => {}, { concurrency: 10 });
  await events(worker, "completed", 30);

  const rounds = node.sent("POST /take").map(({ query, body }) => `${body?.acknowledge.length ?? 0} for ${query.max}`);
  assert.deepEqual(rounds.slice(0, 4), ["0 for 10", "10 for 10", "10 for 10", "10 for 10"]);
});

test("removeOnFail travels with the reject, and a job's rule outranks its worker's", async (t) => {
  const node = await nodeWithJobs(t, 1, { removeOnFail: true });
  offer(node, 1, { removeOnFail: false });
  offer(node, 1, {});
  await events(startWorker(t, node, boom, { removeOnFail: { count: 5, age: 60 } }), "failed", 3);

  const rules = node.acknowledgements.map(({ keep }) => keep);
  assert.deepEqual(rules, [{ count: 0 }, undefined, { count: 5, age_ms: 60_000 }]);
});

test("closing a queue does not fail the check that waitUntilFinished has left running", async (t) => {
  const node = await MockNode.start(t);
  const queue = new Queue("mail", { connection: {} }, ottlaBackend(node.address));

  const check = queue.backend.isFinished("1", true);
  await queue.backend.close();
  assert.deepEqual(await check, [0, ""]);
});
