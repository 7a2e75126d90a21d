// Sends a welcome e-mail for each job of the queue `email`, ten at a time.

import { setTimeout as sleep } from "node:timers/promises";

import { setDefaultBackendFactory, Worker } from "bullmq";
import { ottlaBackend } from "ottla/bullmq-backend";

const SEND_MS = Number(process.env.SEND_MS ?? 0);
const nodes = (process.argv[2] ?? "http://localhost:9644").split(",");
setDefaultBackendFactory(ottlaBackend({ nodes }));

/**
 * Call your mail service here. A job can be delivered twice, so pass it `userId` as an idempotency key.
 * @param {{ userId: number, email: string }} user
 */
async function sendWelcomeEmail({ userId, email }) {
  if (!email.includes("@")) throw new Error(`cannot send to ${email}`);
  await sleep(SEND_MS);
  console.log(`welcomed user ${userId} at ${email}`);
}

const worker = new Worker("email", (job) => sendWelcomeEmail(job.data), { connection: {}, concurrency: 10 });

// The queue delivers a failed job again after its backoff, or moves it to the dead letters after the last attempt.
worker.on("failed", (job, error) => console.error(`attempt ${job?.attemptsMade} failed: ${error.message}`));

// The e-mails that are being sent are finished first. A second signal ends the process at once.
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => worker.close());
