// What `ottla/bullmq` does without a node. tests/clients/bullmq/guide compares the rest with BullMQ.

import assert from "node:assert/strict";
import { test } from "node:test";

import { encodeEnding, endingOf } from "../dist/cjs/bullmq/notes.js";
import { Store } from "../dist/cjs/bullmq/store.js";

const counts = { jobId: "1", attemptsMade: 1, attemptsStarted: 1, stalledCounter: 0, delivery: 1 };

test("no two queues share a topic, and plain names stay as they are", () => {
  const topic = (prefix, name) => new Store(name, { prefix }).api.topic;
  const parts = ["a", "a-", "-a", "a--a", "a a", "a_x20_a", "__a", "{a}", "a.b_c-d"];
  const topics = ["bull", ...parts].flatMap((prefix) => parts.map((name) => topic(prefix, name)));

  assert.equal(new Set(topics).size, topics.length);
  assert.deepEqual(
    topics.filter((it) => it.startsWith("__")),
    [],
  );
  assert.deepEqual([topic("bull", "a.b_c-d"), topic("app", "mail")], ["a.b_c-d", "app--mail"]);
});

test("an ending fits a note, and gives up its result last", () => {
  const long = { failedReason: "€".repeat(9000), stacktrace: Array(50).fill("at x\n".repeat(500)) };
  const stored = (ending) => {
    const result = encodeEnding({ ...counts, ...long, ...ending });
    assert.ok(Buffer.byteLength(result) <= 4096);
    return endingOf({ state: "completed", result });
  };

  assert.match(stored({}).failedReason, /^€{1000,}…$/);
  assert.equal(stored({ returnvalue: "x".repeat(3500) }).returnvalue.length, 3500);
  const { returnvalue, isTooLong } = stored({ returnvalue: "x".repeat(4096) });
  assert.deepEqual([returnvalue, isTooLong], [undefined, true]);
});

test("the truncated result of another worker counts as too long", () => {
  assert.equal(endingOf({ state: "completed", result: '"xx', result_truncated: true }).isTooLong, true);
});
