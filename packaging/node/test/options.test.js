import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:net";
import { test } from "node:test";

import { ottlaBackend } from "../dist/index.js";
import { MockNode, openQueue } from "./mock.js";

test("an option that the backend lacks is rejected by name, before any job is sent", async (t) => {
  const node = await MockNode.start(t);
  const queue = openQueue(t, { ...node.address, orderByKey: true });
  const add = (options) => queue.add("a", {}, options);
  const schedule = (opts) => queue.upsertJobScheduler("a", { every: 1000 }, { opts });

  await assert.rejects(add({ priority: 1 }), /priority with orderByKey/);
  await assert.rejects(add({ group: { id: "a", maxSize: 3 } }), /group option "maxSize"/);
  await assert.rejects(add({ group: {} }), /group.id must be a string/);
  await assert.rejects(add({ group: "a" }), /group options must be an object/);
  await assert.rejects(add({ attempts: 989 }), /attempts must be an integer from 0 to 988/);
  await assert.rejects(add({ delay: Number.NaN }), /delay must be/);
  await assert.rejects(schedule({ priority: 1 }), /priority with orderByKey/);
  await assert.rejects(schedule({ group: { id: "a" } }), /a scheduler's group/);
  assert.throws(() => ottlaBackend({ sharegroup: "a" }), /"sharegroup": the options are .*shareGroup/);
  assert.throws(() => ottlaBackend({ shareGroup: "" }), /shareGroup must be a string/);
  assert.throws(() => ottlaBackend({ orderByKey: "false" }), /orderByKey must be true or false/);
  assert.deepEqual([node.sent("POST /jobs"), node.sent("PUT /schedules/a")], [[], []]);
});

test("a connection for Redis is rejected with a hint", () => {
  const open = (connection) => () => ottlaBackend(connection);
  assert.throws(open({ host: "localhost", port: 6379 }), /port 6379 is for Redis clients.*9644/);
  assert.throws(open({ url: "redis://localhost" }), /must be a URL with http/);
  assert.throws(open({ db: 1 }), /backend option "db"/);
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
  const backend = {
    ...node.address,
    username: "ann",
    password: "secret",
    maxRetriesPerRequest: null,
    shareGroup: "a&b",
  };
  const queue = openQueue(t, backend, { defaultJobOptions: { attempts: 3 } });

  await queue.add("hello", { to: "bob" }, { delay: 1.5, jobId: "j", group: { id: 7 } });

  const [{ body, headers, query }] = node.sent("POST /jobs");
  const [
    {
      value,
      key,
      id,
      delay_ms,
      headers: [name, label],
    },
  ] = body.jobs;
  assert.deepEqual([name.value, value, key, id, delay_ms], ["hello", '{"to":"bob"}', "7", "j", 2]);
  assert.equal(JSON.parse(label.value).opts.attempts, 3);
  assert.equal(headers.authorization, `Basic ${btoa("ann:secret")}`);
  assert.deepEqual(query, { group: "a&b" });
});
