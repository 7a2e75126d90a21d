import assert from "node:assert/strict";
import { test } from "node:test";

import { MockNode, openQueue } from "./mock.js";

const failure = (status, message = "no") => [status, { message }];
const values = (request) => request.body.jobs.map((job) => JSON.parse(job.value));

test("a missing queue is created, and an existing one gets only the settings that differ", async (t) => {
  const node = await MockNode.start(t);
  await openQueue(t, node.address).waitUntilReady();
  await openQueue(t, { ...node.address, orderByKey: false }).waitUntilReady();
  await openQueue(t, { ...node.address, orderByKey: true }).waitUntilReady();
  node.intercept = ({ route }) => (route === "GET" ? failure(404) : undefined);
  await openQueue(t, node.address).waitUntilReady();

  const changes = node.sent("PUT").map((request) => request.body);
  assert.deepEqual(changes, [{ order_by_key: true, convert: false }, { convert: false }]);
});

test("a topic in use is not converted", async (t) => {
  const node = await MockNode.start(t);
  node.intercept = ({ route, body }) =>
    (route === "GET" ? failure(404) : body?.convert === false && failure(409, "topic mail has records")) || undefined;

  await assert.rejects(openQueue(t, node.address).add("a", 1), { status: 409 });
  assert.deepEqual(node.sent("POST /jobs"), []);
});

test("a setting that the user may neither see nor store is a warning", async (t) => {
  const node = await MockNode.start(t);
  node.intercept = () => failure(403);
  const warn = t.mock.method(process, "emitWarning", () => {});

  await openQueue(t, node.address).waitUntilReady();
  await openQueue(t, { ...node.address, orderByKey: true }).waitUntilReady();
  assert.equal(warn.mock.callCount(), 1);
  assert.match(warn.mock.calls[0].arguments[0], /orderByKey has no effect/);
});

test("a user who may not create queues adds jobs, unless a setting is known to differ", async (t) => {
  const node = await MockNode.start(t);
  node.intercept = ({ route }) => (route === "POST /jobs" ? undefined : failure(403));
  assert.equal((await openQueue(t, node.address).add("a", 1)).id, "1");

  node.intercept = ({ route }) => (route === "PUT" ? failure(403) : undefined);
  await assert.rejects(openQueue(t, { ...node.address, orderByKey: true }).add("a", 1), { status: 403 });
});

test("concurrent adds share requests and keep their order, and close waits for them", async (t) => {
  const node = await MockNode.start(t);
  const queue = openQueue(t, node.address);
  const numbers = Array.from({ length: 1502 }, (_, number) => number);

  const bulk = numbers.slice(1, -1).map((data) => ({ name: "a", data }));
  const adding = Promise.all([queue.add("a", 0), queue.addBulk(bulk), queue.add("a", 1501)]);
  await queue.close();

  const ids = (await adding).flat().map((job) => job.id);
  assert.deepEqual(
    ids,
    numbers.map((number) => `${number + 1}`),
  );
  assert.deepEqual(node.sent("POST /jobs").flatMap(values), numbers);
  assert.equal(node.sent("POST /jobs").length, 3);
  await assert.rejects(queue.add("a", 0), /closed/);
});

test("an invalid job fails only its own call", async (t) => {
  const node = await MockNode.start(t);
  node.intercept = (request) => (request.body && values(request).includes("bad") ? failure(400) : undefined);
  const queue = openQueue(t, node.address);

  const outcomes = await Promise.allSettled(["good", "bad", "good"].map((data) => queue.add("a", data)));
  assert.deepEqual(
    outcomes.map((outcome) => outcome.status),
    ["fulfilled", "rejected", "fulfilled"],
  );
});

test("an add leaves a killed, a hung and an unavailable node", async (t) => {
  const nodes = await Promise.all([1, 2, 3, 4].map(() => MockNode.start(t)));
  const queue = openQueue(t, { nodes: nodes.map((node) => node.address), silenceTimeout: 200 });
  await queue.waitUntilReady();
  nodes[0].kill();
  nodes[1].hang();
  nodes[2].intercept = () => failure(503);

  await queue.add("a", 1);
  assert.deepEqual(
    nodes.map((node) => node.sent("POST /jobs").length),
    [0, 1, 1, 1],
  );
});

test("a slow node that is alive is not left, which would add the job twice", async (t) => {
  const [slow, other] = await Promise.all([MockNode.start(t), MockNode.start(t)]);
  // Three probes take longer than the silence that is allowed.
  const probed = () => slow.until(() => slow.sent("GET /healthz").length === 3);
  slow.intercept = ({ route }) => (route === "POST /jobs" ? probed() : undefined);

  await openQueue(t, { nodes: [slow.address, other.address], silenceTimeout: 400 }).add("a", 1);
  assert.deepEqual(other.requests, []);
});

test("a full queue fails at once, and an unavailable one after retryTimeout", async (t) => {
  const node = await MockNode.start(t);
  const queue = openQueue(t, { ...node.address, retryTimeout: 200 });
  await queue.waitUntilReady();

  node.intercept = () => failure(429, "the queue is full");
  await assert.rejects(queue.add("a", 1), { status: 429, message: "the queue is full" });
  assert.equal(node.sent("POST /jobs").length, 1);
  node.intercept = () => failure(503);
  await assert.rejects(queue.add("a", 1), { status: 503 });
  assert.ok(node.sent("POST /jobs").length > 2);
});

test("a list follows its cursor, also over an empty page, and no further than needed", async (t) => {
  const node = await MockNode.start(t);
  const job = (offset) => ({ partition: 0, offset, state: "waiting", record: { value: "{}", headers: [] } });
  const page = (offsets, cursor) => [200, { items: offsets.map(job), cursor }];
  const pages = { first: page([0, 1], "b"), b: page([], "c"), c: page([2, 3], "d") };
  node.intercept = ({ route, query }) => (route === "GET /jobs" ? pages[query.cursor ?? "first"] : undefined);

  const jobs = await openQueue(t, node.address).getWaiting(1, 2);
  assert.deepEqual(
    jobs.map((job) => job.id),
    ["2", "3"],
  );
  assert.equal(node.sent("GET /jobs").length, 3);
});

test("a list that lacks a partition fails", async (t) => {
  const node = await MockNode.start(t);
  node.intercept = () => [200, { items: [], cursor: null, unavailable_partitions: [0] }];
  await assert.rejects(openQueue(t, node.address).getDelayed(), { status: 503 });
});

test("with a shareGroup, the dead jobs of its other topics are not counted", async (t) => {
  const node = await MockNode.start(t);
  const letter = (topic) => {
    const facts = Object.entries({ topic, partition: "0", offset: "0" });
    return { record: { headers: facts.map(([name, value]) => ({ key: `__dlq.errors.${name}`, value })) } };
  };
  const dead = { items: [letter("mail"), letter("sms")], cursor: null };
  node.intercept = ({ route }) => [200, route === "GET /dead" ? dead : { dead: 2, dying: 0, settings: {} }];

  assert.equal(await openQueue(t, { ...node.address, shareGroup: "audit" }).getFailedCount(), 1);
});

test("with a shareGroup, obliterate deletes nothing", async (t) => {
  const node = await MockNode.start(t);
  const queue = openQueue(t, { ...node.address, shareGroup: "audit" });

  await assert.rejects(queue.obliterate({ force: true }), /`ottla queue delete mail --group audit`/);
  assert.ok(node.requests.every(({ route }) => !route.startsWith("DELETE")));
});

test("a scheduler with a startDate stores the first tick after it", async (t) => {
  const node = await MockNode.start(t);
  node.intercept = ({ route, body }) => {
    if (route === "GET /schedules") return [200, { items: [], cursor: null }];
    return route === "PUT /schedules/bills" ? [200, { ...body, next_tick: Date.now() }] : undefined;
  };
  const repeat = { pattern: "0 8 L * *", tz: "Asia/Kolkata", startDate: "2090-02-03" };

  const job = await openQueue(t, node.address).upsertJobScheduler("bills", repeat);
  assert.equal(job.id, `repeat:bills:${Date.parse("2090-02-28T02:30Z")}`);
});

test("closing a queue does not fail the check that waitUntilFinished has left running", async (t) => {
  const node = await MockNode.start(t);
  const queue = openQueue(t, node.address);

  const check = queue.backend.isFinished("1", true);
  await queue.backend.close();
  assert.deepEqual(await check, [0, ""]);
});
