// Sends a welcome e-mail for each job of the queue `email`, ten at a time.

import { setTimeout as sleep } from "node:timers/promises";

const CONCURRENCY = 10;
const SEND_MS = Number(process.env.SEND_MS ?? 0);
const api = `${process.argv[2] ?? "http://localhost:9644"}/api/v1`;

/** @typedef {{ userId: number, email: string }} User */
/** @typedef {{ receipt: string, attempt: number, isolate: boolean, lock_ms: number, value: string }} Job */

/**
 * Call your mail service here. A job can be delivered twice, so pass it `userId` as an idempotency key.
 * @param {User} user
 */
async function sendWelcomeEmail({ userId, email }) {
  if (!email.includes("@")) throw new Error(`cannot send to ${email}`);
  await sleep(SEND_MS);
  console.log(`welcomed user ${userId} at ${email}`);
}

/** @param {Job} job */
async function handle(job) {
  try {
    await sendWelcomeEmail(JSON.parse(job.value));
    return "accept";
  } catch (error) {
    console.error(`attempt ${job.attempt} failed: ${error instanceof Error ? error.message : error}`);
    // The queue delivers the job again after its backoff, or moves it to the dead letters after the last attempt.
    return "release";
  }
}

/**
 * Sends a request, and retries it while the broker is unavailable.
 * @param {string} path
 */
async function post(path) {
  while (true) {
    const response = await fetch(api + path, { method: "POST", signal: AbortSignal.timeout(60_000) }).catch(() => null);
    if (response?.ok) return response.json();
    const failure = `${path}: ${response ? `${response.status} ${await response.text()}` : "no response"}`;
    if (response && response.status < 500) throw new Error(failure);
    console.error(`${failure}; retrying`);
    await sleep(1000);
  }
}

/**
 * Handles a job while renewing its lock, and acknowledges it. If that fails, the job comes again when its lock ends.
 * @param {Job} job
 */
async function run(job) {
  const renewals = setInterval(() => post(`/receipts/${job.receipt}/renew`).catch(console.error), job.lock_ms / 3);
  const verdict = await handle(job);
  clearInterval(renewals);
  await post(`/receipts/${job.receipt}/${verdict}`).catch(console.error);
}

/** @type {Set<Promise<void>>} */
const running = new Set();
while (true) {
  try {
    const take = `/queues/email/take?wait=30&max=${CONCURRENCY - running.size}`;
    const { jobs } = /** @type {{ jobs: Job[] }} */ (await post(take));
    const isolated = [];
    for (const job of jobs) {
      const task = run(job);
      running.add(task);
      task.then(() => running.delete(task));
      if (job.isolate) isolated.push(task);
    }
    // If one of these jobs crashes the process, it must not use up the last attempts of others.
    await Promise.all(isolated);
    if (running.size === CONCURRENCY) await Promise.race(running);
  } catch (error) {
    console.error(error);
    await sleep(1000);
  }
}
