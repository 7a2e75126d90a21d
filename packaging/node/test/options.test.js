import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:net";
import { test } from "node:test";

import { Queue, Worker } from "../dist/index.js";
import { MockNode, openQueue } from "./mock.js";

test("an option that the package lacks is rejected by name, before any request", async (t) => {
  const node = await MockNode.start(t);
  const connection = node.address;
  const queue = openQueue(t, connection);
  const worker = (options) => () => new Worker("mail", () => {}, { connection, ...options });

  await assert.rejects(queue.add("a", {}, { priority: 1 }), /job option "priority": import from "ottla\/bullmq"/);
  await assert.rejects(queue.add("a", {}, { repeat: { every: 1 } }), /"repeat": use `queue.upsertJobScheduler`/);
  await assert.rejects(queue.add("a", {}, { atempts: 3 }), /"atempts": the options are attempts, /);
  await assert.rejects(queue.add("a", {}, { backoff: { type: "custom" } }), /backoff type "custom"/);
  await assert.rejects(queue.add("a", {}, { deduplication: { id: "a", ttl: 5 } }), /deduplication option "ttl"/);
  await assert.rejects(queue.add("a", {}, { attempts: 1001 }), /attempts must be an integer from 1 to 1000/);
  await assert.rejects(queue.add("a", {}, { delay: Number.NaN }), /delay must be/);
  await assert.rejects(queue.upsertJobScheduler("a", { every: 1, limit: 3 }), /repeat option "limit"/);
  await assert.rejects(queue.getJobCounts("completed"), /does not count "completed"/);
  await assert.rejects(queue.getJob("order-17"), /'order-17' is not a job's id/);
  assert.throws(() => new Queue("mail", { connection, prefix: "app" }), /queue option "prefix"/);
  assert.throws(() => new Queue("mail", { connection, defaultJobOptions: { lifo: true } }), /job option "lifo"/);
  assert.throws(() => new Queue("{mail}", { connection }), /a queue's name has/);
  assert.throws(worker({ lockDuration: 1 }), /worker option "lockDuration"/);
  assert.throws(worker({ concurrency: 0 }), /concurrency must be an integer of at least 1/);
  assert.throws(() => new Worker("mail", "./processor.js", { connection }), /must be a function/);
  assert.deepEqual(node.requests, []);
});

test("a connection for Redis is rejected with a hint", () => {
  const open = (connection) => () => new Queue("mail", { connection });
  assert.throws(open({ host: "localhost", port: 6379 }), /port 6379 is for Redis clients.*9644/);
  assert.throws(open({ url: "redis://localhost" }), /must be a URL with http/);
  assert.throws(open({ db: 1 }), /connection option "db"/);
  assert.throws(open({ password: "secret" }), /both username and password/);
  assert.throws(open({ duplicate() {} }), /not a Redis client/);
});

test("a port that speaks another protocol fails without retries", async (t) => {
  let connections = 0;
  const server = createServer((socket) => socket.resume().end(`-ERR unknown command ${++connections}\r\n`));
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close());

  const queue = openQueue(t, { host: "127.0.0.1", port: server.address().port });
  await assert.rejects(queue.add("a", {}), /needs the port of Ottla's HTTP API/);
  assert.equal(connections, 1);
});

test("the options of a job, its defaults and the login reach the node", async (t) => {
  const node = await MockNode.start(t);
  const connection = { ...node.address, username: "ann", password: "secret", maxRetriesPerRequest: null };
  const defaultJobOptions = { attempts: 3, backoff: 50, removeOnComplete: true };
  const queue = openQueue(t, connection, { defaultJobOptions, shareGroup: "a&b" });

  await queue.add("hello", { to: "bob" }, { attempts: undefined, delay: 1.5, jobId: "j", group: { id: 7 } });

  const [{ body, headers, query }] = node.sent("POST /jobs");
  const content = { value: '{"to":"bob"}', headers: [{ key: "name", value: "hello" }], key: "7", unique: "j" };
  assert.deepEqual(body.jobs, [{ ...content, delay_ms: 2, attempts: 3, backoff_ms: 50, backoff_type: "fixed" }]);
  assert.equal(headers.authorization, `Basic ${btoa("ann:secret")}`);
  assert.deepEqual(query, { group: "a&b" });
});
