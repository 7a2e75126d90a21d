// The pages of a queue, and the actions on it, its jobs and its schedules. The worker uses HTTP.

import assert from "node:assert/strict";

import { complete } from "./dialogs.js";
import { MARKUP, hostile, hostileBytes, shown, shownBytes } from "./fixture.js";
import { eventually } from "./tab.js";

const OF_GROUP = `?group=${encodeURIComponent(hostile("workers"))}`;

export async function queues(tab, fixture) {
  const post = (path, body) => eventually(() => fixture.api(path, { method: "POST", body }));
  const count = (state) => async () => (await fixture.api(`/queues/mail${OF_GROUP}`))[state];
  for (let job = 0; job < 10; job++) await post("/topics/mail/records", hostileBytes("job"));
  await post("/topics/mail/records?header=ottla-delay-ms:3600000", "later");
  for (const verb of ["accept", "release", "release", "release", "reject", "reject", "reject"]) {
    const { jobs } = await post(`/queues/mail/take${OF_GROUP}&wait=20`);
    const note = verb === "accept" ? { result: `result${MARKUP}` } : { reason: hostile("reason") };
    await post(`/receipts/${jobs[0].receipt}/${verb}`, JSON.stringify(note));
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
  await tab.shows(["Job 0:1", "State retrying Attempts 1", `reason${MARKUP}`, "Run now"]);
  await tab.open(`/queues/mail/open${OF_GROUP}`);
  await tab.follow("Retry");
  await complete(tab, { preview: ["Job 0:1 will be available"], verb: "Retry now", state: count("retrying"), before: 3, after: 2 });
  await tab.follow("Show the queue");
  await tab.follow("Open jobs");
  await tab.follow("Retry all now");
  await complete(tab, { preview: ["backoff of 2 jobs"], verb: "Retry now", state: count("retrying"), before: 2, after: 0 });

  await tab.follow("Show the queue");
  await tab.follow("Dead jobs");
  await tab.shows(["3 jobs in dlq.mail", shown("reason").replace("\\n", " … "), shownBytes("job")]);
  await tab.follow("0:6");
  await tab.shows(["State dead", `reason${MARKUP}`]);
  await tab.open(`/queues/mail/dead${OF_GROUP}`);
  await tab.follow("0:2");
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

  await singleJobs(tab, fixture);
  await settings(tab, count("settings"));
  await pauses(tab, count("paused"));
  await schedules(tab, fixture);
  await addedJob(tab, count("delayed"));

  await tab.open(`/group?id=${encodeURIComponent(hostile("workers"))}`);
  await tab.shows("Share group");
  await tab.follow("mail");
  await tab.shows("Waiting 9");

  await purge(tab, post, count("dead"));
}

async function singleJobs(tab, fixture) {
  const state = async () => (await fixture.api(`/queues/mail/jobs/0/10${OF_GROUP}`)).state;
  const lookUp = async (id) => {
    await tab.field("Job id").fill(id);
    await tab.type("Enter");
  };
  await tab.follow("Delayed jobs");
  assert.deepEqual((await tab.rows("delayed jobs")).map(([job, , , value]) => [job, value]), [["0:10", "later"]]);
  await tab.follow("Run now");
  await complete(tab, { preview: ["Job 0:10 will be due"], verb: "Run now", state, before: "delayed", after: "waiting" });
  await tab.follow("Show the queue");
  await lookUp("mail:0:10");
  await tab.follow("Cancel job");
  await complete(tab, { preview: ["Job 0:10 will be cancelled"], verb: "Cancel job", state, before: "waiting", after: "cancelled" });
  await tab.open(`/queues/mail/waiting${OF_GROUP}`);
  await tab.shows(["0:9", shownBytes("job")], tab.table("waiting jobs"));
  await lookUp("0:0");
  await tab.shows(["State completed", `result${MARKUP}`]);

  const completed = async () => (await fixture.api(`/queues/mail/jobs${OF_GROUP}&state=completed`)).items.map((job) => job.offset);
  await tab.open(`/queues/mail${OF_GROUP}`);
  await tab.follow("Completed jobs");
  await tab.shows(["0:0", shownBytes("job")], tab.table("completed jobs"));
  await tab.follow("Remove");
  await complete(tab, { preview: ["Job 0:0 will be removed"], verb: "Remove job", state: completed, before: [0], after: [] });
}

async function addedJob(tab, state) {
  await tab.open(`/queues/mail${OF_GROUP}`);
  await tab.follow("Add job");
  const fields = { Value: MARKUP, Id: "welcome-42", Delay: "1h" };
  await complete(tab, { fields, preview: ["Id welcome-42 Delay 1 h"], verb: "Add job", state, before: 0, after: 1 });
  await tab.follow("Show the job");
  await tab.shows(["State delayed", MARKUP]);
}

async function purge(tab, post, state) {
  for (let job = 0; job < 2; job++) {
    const { jobs } = await post(`/queues/mail/take${OF_GROUP}&wait=20`);
    await post(`/receipts/${jobs[0].receipt}/reject`, "{}");
  }
  await eventually(async () => assert.equal(await state(), 2));

  await tab.open(`/queues/mail/dead${OF_GROUP}`);
  await tab.follow("Remove");
  await complete(tab, { preview: ["will give up 1 job"], verb: "Remove dead job", state, before: 2, after: 1 });
  await tab.open(`/queues/mail/dead${OF_GROUP}`);
  await tab.follow("Purge");
  await complete(tab, { preview: ["will give up 1 job"], verb: "Purge dead jobs", state, before: 1, after: 0 });
}

async function settings(tab, read) {
  const state = () => read().then((it) => [it.attempts, it.rate_max, it.rate_window_ms, it.order_by_key]);
  await tab.open(`/queues/mail${OF_GROUP}`);
  await tab.follow("Alter");
  await tab.fill({ Attempts: 1, "Rate limit": "10/m", Concurrency: 4, Order: { option: "by key" } });
  await tab.press("Preview");
  const preview = ["Attempts 1 Rate limit 10 a minute Concurrency 4 Order by key"];
  await complete(tab, { preview, verb: "Alter queue", state, before: [5, null, null, false], after: [1, 10, 60_000, true] });
  await tab.follow("Show the queue");
  await tab.shows("Rate limit 10 a minute Concurrency 4 Order by key");
}

async function pauses(tab, state) {
  await tab.follow("Pause");
  await complete(tab, { preview: ["will get no more jobs"], verb: "Pause queue", state, before: false, after: true });
  await tab.follow("Queues");
  await tab.shows("paused", tab.table("queues"));
  await tab.open(`/queues/mail${OF_GROUP}`);
  await tab.shows("This queue is paused");
  await tab.follow("Resume");
  await complete(tab, { preview: ["will get jobs again"], verb: "Resume queue", state, before: true, after: false });
}

async function schedules(tab, fixture) {
  const state = async () => (await fixture.api(`/queues/mail/schedules${OF_GROUP}`)).items.map((it) => [it.name, it.zone, it.value]);
  const stored = [["digest", "Europe/Berlin", MARKUP]];
  await tab.open(`/queues/mail/schedules${OF_GROUP}`);
  await tab.follow("Create schedule");
  await tab.fill({ Name: "digest", "Cron expression": "0 8 29 2 *", "Time zone": "Europe/Atlantis", Value: MARKUP });
  tab.expectFailure(400);
  await tab.press("Preview");
  await tab.shows("Europe/Atlantis", tab.page.getByRole("alert"));
  // The other fields have kept their values.
  const fields = { "Time zone": "Europe/Berlin" };
  await complete(tab, { fields, preview: ["-02-29 07:00", MARKUP], verb: "Create schedule", state, before: [], after: stored });
  await tab.follow("Show the schedules");
  assert.deepEqual((await tab.rows("schedules")).map((row) => row.slice(0, 3)), [["digest", "0 8 29 2 * Europe/Berlin", MARKUP]]);
  await tab.follow("Delete");
  await complete(tab, { preview: ["digest will be deleted"], verb: "Delete schedule", state, before: stored, after: [] });
}
