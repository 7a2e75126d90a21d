// The stored formats, without a node. tests/clients/bullmq/guide compares the rest with BullMQ.

import assert from "node:assert/strict";
import { test } from "node:test";

import { applyChanges, changesBetween } from "../dist/store/changes.js";
import { encodeEnding, endingOf } from "../dist/store/notes.js";
import { Store } from "../dist/store/store.js";

const counts = { jobId: "1", attemptsMade: 1, attemptsStarted: 1, stalledCounter: 0, delivery: 1 };

test("no two queues share a topic, and plain names stay as they are", () => {
  const topic = (prefix, name) => new Store(name, prefix).api.topic;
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

test("the changes between any two values give the second, and leave out what is the same", () => {
  const long = "x".repeat(500);
  const values = [
    null,
    0,
    "a",
    [],
    {},
    [long],
    [long, null],
    [long, { a: 1 }],
    { 0: long },
    { long },
    { long, a: null },
  ];
  values.push({ long, a: { long, b: [1, 2] } }, { long, a: { long, b: [1] } }, { long, ["__proto__"]: { a: 1 } });
  for (const old of values) {
    for (const now of values) {
      const stored = JSON.stringify(changesBetween(old, now));
      assert.deepEqual(applyChanges(structuredClone(old), JSON.parse(stored)), now, stored);
    }
  }

  assert.deepEqual(changesBetween({ a: [long], b: 1 }, { a: [long, 2] }), [[["b"]], [["a", "1"], 2]]);
});
