import assert from "node:assert/strict";
import { test } from "node:test";

import { UnrecoverableError } from "bullmq";

import { events, gate, MockNode, startWorker } from "./mock.js";

const verdicts = (node) => node.acknowledgements.map(({ receipt, verdict }) => `${verdict} ${receipt}`);

/** A job that the backend has added with these options. */
const own = (opts) => ({ headers: [{ key: "bullmq", value: JSON.stringify({ opts: { attempts: 1, ...opts } }) }] });

/** Makes `node` respond to the next acknowledgements with `statuses`, one request after the other. */
function respondToAcknowledgements(node, ...statuses) {
  node.intercept = ({ body }) => {
    if (!body?.acknowledge || statuses.length === 0) return undefined;
    return [200, { jobs: [], acknowledged: [{ status: statuses.shift(), error: { message: "no" } }] }];
  };
}

test("one request acknowledges a round of jobs and takes the next", async (t) => {
  const node = await MockNode.start(t);
  node.offer(...Array(30).fill({}));
  const worker = startWorker(t, node.address, async () => {}, { concurrency: 10 });

  await events(worker, "completed", 30);
  const rounds = node.sent("POST /take").map(({ query, body }) => `${body?.acknowledge.length ?? 0} for ${query.max}`);
  assert.deepEqual(rounds.slice(0, 4), ["0 for 10", "10 for 10", "10 for 10", "10 for 10"]);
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

test("the end of a processor decides the verdict on another producer's job, and the queue its backoff", async (t) => {
  const node = await MockNode.start(t);
  const ends = [
    async () => ({ sent: true }),
    () => Promise.reject(new Error(`\ud83d${"x".repeat(9000)}`)),
    () => Promise.reject(new UnrecoverableError("never")),
    () => Promise.reject("text"),
  ];
  node.offer(...ends.map((_, index) => ({ value: `${index}` })));
  const worker = startWorker(t, node.address, (job) => ends[job.data]());

  const [[[job]], failed] = await Promise.all([events(worker, "completed"), events(worker, "failed", 3)]);
  assert.deepEqual(verdicts(node), ["accept mail:0:0", "release mail:0:1", "reject mail:0:2", "release mail:0:3"]);
  const [accept, long, , text] = node.acknowledgements;
  assert.deepEqual(JSON.parse(accept.result).returnvalue, { sent: true });
  assert.ok(long.reason.isWellFormed() && Buffer.byteLength(long.reason) <= 4096);
  assert.deepEqual([JSON.parse(text.reason).failedReason, text.delay_ms], ["text", undefined]);
  assert.deepEqual([job.attemptsMade, job.opts.attempts, failed[1][0].failedReason], [1, 5, "never"]);
});

test("removeOnFail travels with the reject, and a job's rule outranks its worker's", async (t) => {
  const node = await MockNode.start(t);
  node.offer(own({ removeOnFail: true }), own({ removeOnFail: false }), own({}));
  const boom = () => Promise.reject(new Error("boom"));
  await events(startWorker(t, node.address, boom, { removeOnFail: { count: 5, age: 60 } }), "failed", 3);

  const rules = node.acknowledgements.map(({ keep }) => keep);
  assert.deepEqual(rules, [{ count: 0 }, undefined, { count: 5, age_ms: 60_000 }]);
});

test("long results are spread over requests that fit the node's limit", async (t) => {
  const node = await MockNode.start(t);
  node.offer(...Array(100).fill({}));
  const worker = startWorker(t, node.address, () => "€".repeat(1200), { concurrency: 100 });

  await events(worker, "completed", 100);
  assert.ok(node.requests.every(({ headers }) => Number(headers["content-length"] ?? 0) < 256 * 1024));
});

test("values of other producers reach the processor although they are not JSON", async (t) => {
  const node = await MockNode.start(t);
  node.offer({ value: "plain text" }, { value: null }, { value: undefined, value_base64: "/w==" });

  const completed = await events(
    startWorker(t, node.address, () => {}),
    "completed",
    3,
  );
  assert.deepEqual(
    completed.map(([job]) => job.data),
    ["plain text", null, Buffer.from([255]).toJSON()],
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
  assert.equal(job.id, "2");
  assert.equal(node.acknowledgements.length, 4);
  assert.equal(worker.errors[0], "Missing lock for job 1. moveToFinished");
});

for (const fault of ["kill", "hang"]) {
  test(`after a ${fault} a worker acknowledges its job at the next node`, async (t) => {
    const [first, second] = await Promise.all([MockNode.start(t), MockNode.start(t)]);
    first.offer({ receipt: "first" });
    const worker = startWorker(t, { nodes: [first.address, second.address], silenceTimeout: 200 }, () =>
      first[fault](),
    );

    await events(worker, "completed");
    assert.deepEqual(verdicts(second), ["accept first"]);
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

test("a failure without a listener is printed, and does not end the worker", async (t) => {
  const node = await MockNode.start(t);
  const printed = t.mock.method(console, "error", () => {});
  node.intercept = () => (node.sent("POST /take").length === 1 ? [503, { message: "no leader" }] : undefined);
  node.offer({});
  const worker = startWorker(t, node.address, () => {}).removeAllListeners("error");

  await events(worker, "completed");
  assert.deepEqual(
    printed.mock.calls.map((call) => call.arguments[0].message),
    ["no leader"],
  );
});

test("close gives back the jobs of a take in flight, and takes no more", async (t) => {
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
  assert.deepEqual(verdicts(node), ["defer mail:0:0"]);
  assert.equal(node.waiting.length, 1);
});

test("close waits for a running job and its acknowledgement", async (t) => {
  const node = await MockNode.start(t);
  const slow = gate();
  node.offer({}, {});
  const worker = startWorker(t, node.address, () => slow);
  await events(worker, "active");

  const closing = worker.close();
  slow.open();
  await closing;
  assert.deepEqual([verdicts(node), node.waiting.length], [["accept mail:0:0"], 1]);
});

test("a forced close leaves a running job to its lock", async (t) => {
  const node = await MockNode.start(t);
  node.offer({});
  const worker = startWorker(t, node.address, gate);
  await events(worker, "active");

  await worker.close(true);
  assert.deepEqual(node.acknowledgements, []);
});

test("a paused worker takes nothing until it resumes", async (t) => {
  const node = await MockNode.start(t);
  node.offer({}, {});
  const worker = startWorker(t, node.address, (job) => job.id === "1" && worker.pause(true));
  await events(worker, "completed");
  assert.equal(node.waiting.length, 1);

  await Promise.all([worker.resume(), events(worker, "completed")]);
  assert.equal(node.waiting.length, 0);
});

test("a limiter lowers the rate of its queue, and warns instead of raising it", async (t) => {
  const node = await MockNode.start(t);
  node.intercept = ({ route }) =>
    route === "GET" ? [200, { settings: { rate_max: 60, rate_window_ms: 6000 } }] : undefined;
  const warn = t.mock.method(process, "emitWarning", () => {});
  for (const max of [11, 10, 9]) {
    await startWorker(t, node.address, () => {}, { limiter: { max, duration: 1000 }, autorun: false }).waitUntilReady();
  }

  assert.deepEqual(
    node.sent("PUT").map(({ body }) => body.rate),
    [{ max: 9, window_ms: 1000 }],
  );
  assert.equal(warn.mock.callCount(), 1);
  assert.match(warn.mock.calls[0].arguments[0], /60 in 6000 ms, not the limiter of 11 in 1000 ms/);
});
