// Starts the application at the node on OTTLA_PORT, and sends one mail. It exits only if closing has left nothing behind.
import "reflect-metadata";

import assert from "node:assert/strict";
import { once } from "node:events";

import { NestFactory } from "@nestjs/core";

import { MailEvents, MailModule, MailProcessor, MailService } from "./mail.js";

const app = await NestFactory.createApplicationContext(MailModule, { logger: ["error", "warn"] });
const [service, processor, listener] = [app.get(MailService), app.get(MailProcessor), app.get(MailEvents)];
await listener.queueEvents.waitUntilReady();

const completed = once(listener.queueEvents, "completed");
const job = await service.welcome("ann");
assert.equal(await job.waitUntilFinished(listener.queueEvents), "sent to ann");
await completed;
assert.deepEqual([processor.failures, listener.completed], [["the mailbox is busy"], ["welcome-ann"]]);
assert.equal((await service.queue.getJob("welcome-ann"))?.progress, 100);
await app.close();
console.log("the NestJS application has run");
