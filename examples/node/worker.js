// Sends a welcome e-mail for each job of the queue `email`, ten at a time.

const CONCURRENCY = 10;
const api = `${process.argv[2] ?? "http://localhost:9644"}/api/v1`;

/** @typedef {{ userId: number, email: string }} User */
/** @typedef {{ receipt: string, attempt: number, value: string }} Job */

/**
 * Call your mail service here. A job can be delivered twice, so pass it `userId` as an idempotency key.
 * @param {User} user
 */
async function sendWelcomeEmail({ userId, email }) {
  if (!email.includes("@")) throw new Error(`cannot send to ${email}`);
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

/** @param {string} path */
async function post(path) {
  const response = await fetch(api + path, { method: "POST" });
  if (!response.ok) throw new Error(`${path}: ${response.status} ${await response.text()}`);
  return response.json();
}

async function work() {
  while (true) {
    try {
      const { jobs } = /** @type {{ jobs: Job[] }} */ (await post("/queues/email/take?wait=30"));
      for (const job of jobs) await post(`/receipts/${job.receipt}/${await handle(job)}`);
    } catch (error) {
      // A job whose acknowledgement is lost comes again when its lock ends.
      console.error(error);
      await new Promise((resolve) => setTimeout(resolve, 1000));
    }
  }
}

await Promise.all(Array.from({ length: CONCURRENCY }, work));
