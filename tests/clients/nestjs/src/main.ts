// Starts the application on the nodes at the HTTP ports in its arguments, and checks a few mails and Bull Board. It then sends mails until
// its input ends, and prints a line for each. It fails if one is lost, and exits only if closing has left nothing behind.
import "reflect-metadata";

import assert from "node:assert/strict";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";

import { NestFactory } from "@nestjs/core";
import { setDefaultBackendFactory } from "bullmq";
import { ottlaBackend } from "ottla/bullmq-backend";

import { MailEvents, MailModule, MailProcessor, MailService } from "./mail.js";

setDefaultBackendFactory(ottlaBackend({ nodes: process.argv.slice(2).map((port) => `http://127.0.0.1:${port}`) }));

const app = await NestFactory.create(MailModule, { logger: ["error", "warn"] });
await app.listen(0, "127.0.0.1");
const board = `${await app.getUrl()}/queues`;
console.error(`Bull Board is at ${board}`);
const [service, processor, listener] = [app.get(MailService), app.get(MailProcessor), app.get(MailEvents)];

async function request(path: string, method = "GET"): Promise<string> {
  const response = await fetch(`${board}${path}`, { method });
  const body = await response.text();
  assert.ok(response.ok, `${method} ${path}: ${response.status} ${body}`);
  return body;
}

async function listed(status: string) {
  return JSON.parse(await request(`/api/queues?activeQueue=mail&status=${status}`)).queues[0];
}

async function sendOneMail() {
  await listener.queueEvents.waitUntilReady();
  const completed = once(listener.queueEvents, "completed");
  const job = await service.send("welcome", "ann");
  assert.equal(await job.waitUntilFinished(listener.queueEvents), "sent to ann");
  await completed;
  assert.deepEqual([processor.failures, listener.completed], [["the mailbox is busy"], ["welcome-ann"]]);
  assert.equal((await service.queue.getJob("welcome-ann"))?.progress, 100);
}

async function retryInBullBoard() {
  await Promise.all([once(processor.worker, "failed"), service.send("invalid", "nobody")]);
  const { counts, jobs } = await listed("failed");
  assert.deepEqual([counts.completed, counts.failed, jobs[0].failedReason], [1, 1, "no such address"]);

  assert.match(await request("/"), /<div id="root"/);
  for (const path of ["", "/logs", "/flow"]) await request(`/api/queues/mail/invalid-nobody${path}`);
  // The page crashes if a number is missing.
  assert.doesNotMatch(await request("/api/redis/stats"), /null/);
  await Promise.all([once(processor.worker, "failed"), request("/api/queues/mail/invalid-nobody/retry", "PUT")]);
  assert.deepEqual((await listed("failed")).jobs.map((job: { attempts: number }) => job.attempts), [2]);
}

async function sendUntilInputEnds() {
  const readers: string[] = [];
  processor.worker.on("completed", (job) => console.log(job.id)).on("error", (error) => console.error(error.message));
  process.stdin.resume();
  while (!process.stdin.readableEnded) {
    const to = `reader-${readers.length}`;
    readers.push(to);
    await Promise.all([service.send("newsletter", to), sleep(10)]);
  }

  while ((await service.queue.getJobCountByTypes("waiting", "active", "delayed")) > 0) await sleep(50);
  assert.deepEqual(readers.filter((to) => !processor.sent.has(to)), []);
  assert.equal((await listed("failed")).counts.failed, 1);
}

await sendOneMail();
await retryInBullBoard();
await sendUntilInputEnds();
await app.close();
