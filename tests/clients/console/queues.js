// The pages of a queue, and the retries of its jobs. The worker uses HTTP.

import assert from "node:assert/strict";

import { complete } from "./dialogs.js";
import { hostile, hostileBytes, shown, shownBytes } from "./fixture.js";
import { eventually } from "./tab.js";

const OF_GROUP = `?group=${encodeURIComponent(hostile("workers"))}`;

export async function queues(tab, fixture) {
  const post = (path, body) => eventually(() => fixture.api(path, { method: "POST", body }));
  const count = (state) => async () => (await fixture.api(`/queues/mail${OF_GROUP}`))[state];
  for (let job = 0; job < 10; job++) await post("/topics/mail/records", hostileBytes("job"));
  await post("/topics/mail/records?header=ottla-delay-ms:3600000", "later");
  for (const verb of ["accept", "release", "release", "release", "reject", "reject", "reject"]) {
    const { jobs } = await post(`/queues/mail/take${OF_GROUP}&wait=20`);
    await post(`/receipts/${jobs[0].receipt}/${verb}`);
  }
  await eventually(async () => assert.equal(await count("dead")(), 3));

  const title = `mail for ${shown("workers")}`;
  await tab.follow("Queues");
  assert.deepEqual((await tab.rows("queues")).map((row) => row.slice(0, 6)), [[title, "3", "0", "1", "3", "3"]]);
  await tab.follow(title);
  await tab.shows(["Waiting 3 Active 0 Delayed 1 Retrying 3 Dead 3", "Accepted 1 Released 3 Rejected 3", "First backoff 1 h"]);
  assert.deepEqual(await tab.rows("Accepted jobs by attempt"), [["1", "", "1", "100%"]]);
  await tab.shows("up to", tab.table("Accepted jobs by processing latency"));

  await tab.follow("Open jobs");
  await tab.follow("0:1");
  await tab.shows(["Offset 1", "job"]);
  await tab.open(`/queues/mail/open${OF_GROUP}`);
  await tab.follow("Retry");
  await complete(tab, { preview: ["Job 0:1 will be available"], verb: "Retry now", state: count("retrying"), before: 3, after: 2 });
  await tab.follow("Show the queue");
  await tab.follow("Open jobs");
  await tab.follow("Retry all now");
  await complete(tab, { preview: ["backoff of 2 jobs"], verb: "Retry now", state: count("retrying"), before: 2, after: 0 });

  await tab.follow("Show the queue");
  await tab.follow("Dead jobs");
  await tab.shows(["3 jobs in dlq.mail", shownBytes("job")]);
  await tab.follow("0:6");
  await tab.shows("__dlq.errors.offset");
  await tab.open(`/queues/mail/dead${OF_GROUP}`);
  const redrive = { verb: "Retry dead jobs", state: count("dead") };
  await tab.follow("Retry");
  await complete(tab, { ...redrive, preview: ["1 job will go back"], before: 3, after: 2 });
  await tab.open(`/queues/mail/dead${OF_GROUP}`);
  assert.deepEqual((await tab.rows("dead jobs")).map(([job]) => job), ["0:5", "0:4"]);
  await tab.follow("Retry all");
  await complete(tab, { ...redrive, preview: ["2 jobs will go back"], before: 2, after: 0 });
  await tab.open(`/queues/mail/dead${OF_GROUP}`);
  await tab.shows("No dead jobs");

  await tab.open(`/group?id=${encodeURIComponent(hostile("workers"))}`);
  await tab.shows("Share group");
  await tab.follow("mail");
  await tab.shows("Waiting 9");
}
