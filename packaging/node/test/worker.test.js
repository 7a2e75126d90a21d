import assert from "node:assert/strict";
import { test } from "node:test";

import * as bullmq from "../dist/cjs/bullmq/index.js";
import { UnrecoverableError, Worker } from "../dist/index.js";
import { events, gate, MockNode, startWorker } from "./mock.js";

/** Makes `node` respond to the next acknowledgements with `statuses`, one request after the other. */
function respondToAcknowledgements(node, ...statuses) {
  node.intercept = ({ body }) => {
    if (!body?.acknowledge || statuses.length === 0) return undefined;
    return [200, { jobs: [], acknowledged: [{ status: statuses.shift(), error: { message: "no" } }] }];
  };
}

test("one request acknowledges a round of jobs and takes the next", async (t) => {
  const node = await MockNode.start(t);
  node.offer(...Array(25).fill({}));
  const worker = startWorker(t, node.address, async () => {}, { concurrency: 10 });

  await Promise.all([events(worker, "completed", 25), events(worker, "drained")]);
  const rounds = node.sent("POST /take").map(({ query, body }) => [body?.acknowledge.length, query.max]);
  assert.deepEqual(rounds.slice(0, 4), [
    [undefined, "10"],
    [10, "10"],
    [10, "10"],
    [5, "10"],
  ]);
});

test("a running job keeps its slot, and an isolated one all slots", async (t) => {
  const node = await MockNode.start(t);
  const slow = gate();
  node.offer({ value: '"slow"' }, {}, {}, { value: '"slow"', isolate: true }, {}, {});
  const worker = startWorker(t, node.address, (job) => job.data === "slow" && slow, { concurrency: 3 });

  await events(worker, "completed", 3);
  assert.deepEqual(
    node.sent("POST /take").map(({ query }) => query.max),
    ["3", "2", "0"],
  );
  slow.open();
  await events(worker, "completed", 3);
});

test("the end of a processor decides the verdict", async (t) => {
  const node = await MockNode.start(t);
  const ends = [
    () => ({ sent: true }),
    () => Promise.reject(new Error(`\ud83d${"x".repeat(9000)}`)),
    () => Promise.reject(new UnrecoverableError("never")),
    () => Promise.reject("text"),
    () => 1n,
  ];
  node.offer(...ends.map((_, index) => ({ value: `${index}`, attempt: 2 })));
  const worker = startWorker(t, node.address, (job) => ends[job.data]());

  const [[[job]], failed] = await Promise.all([events(worker, "completed", 2), events(worker, "failed", 3)]);
  assert.deepEqual(node.acknowledgements, [
    { receipt: "mail:0:0", verdict: "accept", result: '{"sent":true}' },
    { receipt: "mail:0:1", verdict: "release", reason: `\ufffd${"x".repeat(4096)}` },
    { receipt: "mail:0:2", verdict: "reject", reason: "never" },
    { receipt: "mail:0:3", verdict: "release", reason: "text" },
    { receipt: "mail:0:4", verdict: "accept" },
  ]);
  assert.deepEqual([job.returnvalue, job.attemptsMade, job.opts.attempts], [{ sent: true }, 2, 5]);
  assert.equal(failed[1][0].failedReason, "never");
  assert.match(worker.errors.join(), /^the result of job mail:0:4 is not stored/);
});

test("long results are spread over requests that fit the node's limit", async (t) => {
  const node = await MockNode.start(t);
  node.offer(...Array(100).fill({}));
  const worker = startWorker(t, node.address, () => "€".repeat(5000), { concurrency: 100 });

  await events(worker, "completed", 100);
  assert.ok(node.requests.every(({ headers }) => Number(headers["content-length"] ?? 0) < 256 * 1024));
});

test("values of other producers reach the processor as they are", async (t) => {
  const node = await MockNode.start(t);
  node.offer({ value: "plain text" }, { value: null }, { value: undefined, value_base64: "/w==" });

  const completed = await events(
    startWorker(t, node.address, () => {}),
    "completed",
    3,
  );
  assert.deepEqual(
    completed.map(([job]) => job.data),
    ["plain text", null, Buffer.from([255])],
  );
});

test("a lock is renewed while its job runs, also after a failed renewal", async (t) => {
  const node = await MockNode.start(t);
  respondToAcknowledgements(node, 200, 503);
  node.offer({ lock_ms: 600 });
  const worker = startWorker(t, node.address, () => node.until(() => node.acknowledgements.length === 3));

  await events(worker, "completed");
  assert.deepEqual(
    node.acknowledgements.map(({ verdict }) => verdict),
    ["renew", "renew", "renew", "accept"],
  );
});

test("an acknowledgement in doubt is retried, and only a confirmed one completes its job", async (t) => {
  const node = await MockNode.start(t);
  respondToAcknowledgements(node, 503, 409, 503);
  node.offer({}, {});
  const worker = startWorker(t, node.address, () => {});

  const [[job]] = await events(worker, "completed");
  assert.equal(job.id, "mail:0:1");
  assert.equal(node.acknowledgements.length, 4);
  assert.deepEqual(worker.errors, ["the end of job mail:0:0 is not confirmed, so it may run again: no"]);
});

for (const fault of ["kill", "hang"]) {
  test(`after a ${fault} a worker acknowledges its job at the next node`, async (t) => {
    const [first, second] = await Promise.all([MockNode.start(t), MockNode.start(t)]);
    first.offer({ receipt: "first" });
    const worker = startWorker(t, { nodes: [first.address, second.address], silenceTimeout: 200 }, () =>
      first[fault](),
    );

    await events(worker, "completed");
    assert.deepEqual(second.acknowledgements, [{ receipt: "first", verdict: "accept" }]);
  });
}

test("a lock is renewed at another node once its own is gone", async (t) => {
  const [first, second] = await Promise.all([MockNode.start(t), MockNode.start(t)]);
  first.offer({ lock_ms: 1500 });
  const worker = startWorker(t, { nodes: [first.address, second.address] }, () => {
    first.kill();
    return second.until(() => second.acknowledgements.length > 0);
  });

  await events(worker, "completed");
  assert.deepEqual(
    second.acknowledgements.map(({ verdict }) => verdict),
    ["renew", "accept"],
  );
});

test("a take that has failed is repeated with its id, and the next has another", async (t) => {
  const node = await MockNode.start(t);
  node.intercept = () => (node.sent("POST /take").length === 1 ? [503, { message: "in doubt" }] : undefined);
  node.offer({});

  await events(
    startWorker(t, node.address, () => {}),
    "completed",
  );
  const [lost, repeat, next] = node.sent("POST /take").map(({ query }) => query);
  assert.equal(repeat.id, lost.id);
  assert.notEqual(next.id, lost.id);
  assert.match(next.worker, new RegExp(`-${process.pid}-`));
});

test("close hangs up on a waiting take, and gives its jobs back", async (t) => {
  const node = await MockNode.start(t);
  const poll = () => node.sent("POST /take").find(({ query }) => query.wait);
  node.intercept = ({ query }) => {
    if (query.wait) return gate();
    return query.max === "0" && query.id === poll().query.id ? [200, { jobs: node.waiting.splice(0) }] : undefined;
  };
  const worker = startWorker(t, node.address, () => assert.fail("it has run"));
  await node.until(poll);
  node.offer({});

  await worker.close();
  assert.deepEqual([node.acknowledgements, worker.errors], [[{ receipt: "mail:0:0", verdict: "defer" }], []]);
});

test("close ends although the node of a waiting take is gone", async (t) => {
  const node = await MockNode.start(t);
  node.intercept = ({ query }) => (query.wait ? gate() : undefined);
  const worker = startWorker(t, node.address, () => {});
  await node.until(() => node.sent("POST /take").some(({ query }) => query.wait));

  node.kill();
  await worker.close();
  assert.match(worker.errors.join(), /ECONNREFUSED/);
});

test("neither a failure without a listener nor a listener that throws ends the worker", async (t) => {
  const node = await MockNode.start(t);
  const printed = t.mock.method(console, "error", () => {});
  node.intercept = () => (node.sent("POST /take").length === 1 ? [503, { message: "no leader" }] : undefined);
  node.offer({});
  const worker = new Worker("mail", () => {}, { connection: node.address });
  t.after(() => worker.close(true));
  worker.on("active", () => assert.fail("a bug"));

  await events(worker, "completed");
  const lines = printed.mock.calls.map((call) => call.arguments[0]);
  assert.deepEqual(lines, ["ottla: worker of mail: no leader", "ottla: worker of mail: a bug"]);
});

test("close finishes the jobs of a take in flight, and takes no more", async (t) => {
  const node = await MockNode.start(t);
  const response = gate();
  node.intercept = ({ route }) => (route === "POST /take" ? response : undefined);
  node.offer({}, {});
  const worker = startWorker(t, node.address, () => {}, { autorun: false });
  const running = worker.run();
  await node.until(() => node.sent("POST /take").length === 1);

  const closing = worker.close();
  response.open();
  await Promise.all([closing, running]);
  assert.deepEqual(node.acknowledgements, [{ receipt: "mail:0:0", verdict: "accept" }]);
  assert.equal(node.waiting.length, 1);
});

test("a forced close ends a graceful one that waits for a job", async (t) => {
  const node = await MockNode.start(t);
  node.offer({});
  const worker = startWorker(t, node.address, gate);
  await events(worker, "active");

  await Promise.all([events(worker, "closed"), worker.close(), worker.close(true)]);
  assert.deepEqual(node.acknowledgements, []);
});

test("a paused worker takes nothing until it resumes", async (t) => {
  const node = await MockNode.start(t);
  node.offer({}, {});
  const worker = startWorker(t, node.address, (job) => job.id === "mail:0:0" && worker.pause(true));
  await events(worker, "completed");
  await worker.pause();
  assert.equal(node.waiting.length, 1);

  const overtaken = worker.pause();
  worker.resume();
  await Promise.all([overtaken, events(worker, "completed")]);
});

test("a limiter replaces the rate of its queue, but one of ottla/bullmq warns instead of raising it", async (t) => {
  const node = await MockNode.start(t);
  node.intercept = ({ route }) =>
    route === "GET" ? [200, { settings: { rate_max: 60, rate_window_ms: 6000 } }] : undefined;
  const warn = t.mock.method(process, "emitWarning", () => {});
  for (const max of [11, 10, 9]) {
    const options = { connection: node.address, limiter: { max, duration: 1000 }, autorun: false };
    const worker = new bullmq.Worker("mail", async () => {}, options);
    t.after(() => worker.close());
    await worker.waitUntilReady();
  }
  const limiter = { max: 12, duration: 1000 };
  await startWorker(t, node.address, () => {}, { limiter, autorun: false }).waitUntilReady();

  assert.deepEqual(
    node.sent("PUT").map(({ body }) => body.rate),
    [9, 12].map((max) => ({ max, window_ms: 1000 })),
  );
  assert.equal(warn.mock.callCount(), 1);
  assert.match(warn.mock.calls[0].arguments[0], /60 in 6000 ms, not the limiter of 11 in 1000 ms/);
});
