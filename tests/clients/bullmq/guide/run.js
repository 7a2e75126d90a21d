// Runs the patterns of BullMQ's guide on Ottla or on Redis, and fails unless each has the result in expected.json.
//
//   backend PORT [PATTERN]   on BullMQ with Ottla's backend, at a node whose locks last a few seconds; also checks refusals.js
//   bullmq PORT [PATTERN]    on BullMQ, at a Redis server
//   record PORT              the same, but writes the results to expected.json
import { readFileSync, writeFileSync } from "node:fs";
import { isDeepStrictEqual } from "node:util";

import * as library from "bullmq";

import adding from "./patterns/adding.js";
import events from "./patterns/events.js";
import managing from "./patterns/managing.js";
import retrying from "./patterns/retrying.js";
import scheduling from "./patterns/scheduling.js";
import working from "./patterns/working.js";
import refusals from "./refusals.js";
import { Stage } from "./stage.js";

const AT_A_TIME = 12;
const EXPECTED = new URL("expected.json", import.meta.url);

const [command, port, filter = ""] = process.argv.slice(2);
const connection = { host: "127.0.0.1", port: Number(port) };
if (command === "backend") library.setDefaultBackendFactory((await import("ottla/bullmq-backend")).ottlaBackend(connection));

/** Resolves with the result of each of `patterns`, in their order. */
async function runAll(patterns) {
  const chosen = Object.entries(patterns).filter(([name]) => name.includes(filter));
  const results = Object.fromEntries(chosen.map(([name]) => [name, null]));
  const next = chosen.values();
  const runner = async () => {
    for (const [name, pattern] of next) results[name] = await new Stage(library, connection).play(pattern);
  };
  await Promise.all(Array.from({ length: AT_A_TIME }, runner));
  return Object.entries(results);
}

/** Prints those of `results` that are not right, and the number of the others. */
function judge(what, results, isRight, expectation) {
  const wrong = results.filter(([name, result]) => !isRight(name, result));
  for (const [name, result] of wrong) {
    console.error(`${name}\n  expected ${JSON.stringify(expectation(name))}\n  got      ${JSON.stringify(result)}`);
  }
  console.log(`${results.length - wrong.length} of ${results.length} ${what} on ${command}`);
  if (wrong.length > 0) process.exitCode = 1;
}

const results = await runAll({ ...adding, ...working, ...retrying, ...managing, ...events, ...scheduling });
if (command === "record") {
  const lines = results.map(([name, result]) => `  ${JSON.stringify(name)}: ${JSON.stringify(result)}`);
  writeFileSync(EXPECTED, `{\n${lines.join(",\n")}\n}\n`);
}
const expected = JSON.parse(readFileSync(EXPECTED, "utf8"));
// A pattern that crashes on both sides shows nothing.
const isAsRecorded = (name, result) => !result?.crash && isDeepStrictEqual(result, expected[name]);
judge("patterns have the recorded result", results, isAsRecorded, (name) => expected[name]);

if (command === "backend") {
  const isRefused = (name, result) => /^(ottla does not support|\S+ must be)/.test(result?.crash) && result.crash.includes(name);
  judge("refusals name their cause", await runAll(refusals), isRefused, () => "an error with that name");
}
// A pattern that has timed out may have left a connection.
if (process.exitCode) process.exit();
