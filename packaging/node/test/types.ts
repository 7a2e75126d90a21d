// Calls that must compile against the package's declarations, and calls that must not. It is never run.

import { type Job, Queue, Worker } from "ottla";
import * as bullmq from "ottla/bullmq";

const connection = { host: "localhost", port: 9644, maxRetriesPerRequest: null };

const untyped = new Queue("email", { connection });
await untyped.add("welcome-email", { userId: 42 }, { attempts: 3, backoff: { type: "exponential", delay: 2000 } });
new Worker("email", async (job) => job.data.userId, { connection, concurrency: 10 });
// @ts-expect-error: there are no priorities.
await untyped.add("welcome-email", {}, { priority: 1 });

type User = { userId: number };
const typed = new Queue<User, string>("email", { connection });
// @ts-expect-error: the data is no user.
await typed.add("welcome-email", { userId: "42" });
(await typed.getJobCounts()).waiting satisfies number;

const worker = new Worker("email", async (job: Job<User>) => `${job.data.userId}`, { connection });
worker.on("completed", (job) => job.data.userId satisfies number);
worker.on("failed", (_job, error) => error satisfies Error);
// @ts-expect-error: there is no such event.
worker.on("progress", () => {});

const mail = new bullmq.Queue<User, string>("email", { connection, prefix: "app" });
const events = new bullmq.QueueEvents<string>("email", { connection });
const added = await mail.add("welcome-email", { userId: 42 }, { priority: 1, jobId: "ann", removeOnComplete: 100 });
(await added.waitUntilFinished(events)) satisfies string;
events.on("completed", ({ returnvalue }) => returnvalue satisfies string);
new bullmq.Worker("email", (job: bullmq.Job<User>) => job.updateProgress(job.data.userId), { connection });
// @ts-expect-error: a stored job does not change.
added.changeDelay(1);
// @ts-expect-error: there is no such event.
events.on("waiting", () => {});
