// The load of tests/bench/src/load/queues on BullMQ and Redis. With OTTLA_BACKEND, the file of Ottla's backend, it runs on that.
//
//   throughput PORT QUEUE WORKERS AT_A_TIME SECONDS   prints 0 when it is connected. After a line of input it adds jobs and prints their
//                                                     number; after another it finishes all of them and prints that number again.
//   backlog PORT QUEUE CONCURRENCY JOBS SECONDS       the same, but it adds JOBS, and one worker finishes them for at most SECONDS.
//           FAILING_PERCENT                           Failing jobs take 200 ms for each of their two attempts, and are not counted.
//   latency PORT QUEUE SAMPLES                        prints, for each job, the microseconds from `add` until an idle worker has it
import { once } from "node:events";
import { createInterface } from "node:readline";
import { setTimeout as pause } from "node:timers/promises";

import { Queue, setDefaultBackendFactory, Worker } from "bullmq";

const [command, port, name, ...rest] = process.argv.slice(2);
const connection = { host: "127.0.0.1", port: Number(port) };

if (process.env.OTTLA_BACKEND) setDefaultBackendFactory((await import(process.env.OTTLA_BACKEND)).ottlaBackend(connection));

// As JSON it has 100 bytes.
const data = "x".repeat(98);

async function throughput(workerCount, atATime, seconds) {
  const input = createInterface({ input: process.stdin })[Symbol.asyncIterator]();
  const each = (make) => Array.from({ length: workerCount }, make);
  const queues = each(() => new Queue(name, { connection }));
  const workers = each(() => new Worker(name, async () => {}, { connection, concurrency: atATime, autorun: false }));
  await Promise.all([...queues, ...workers].map((it) => it.waitUntilReady()));
  console.log(0);

  await input.next();
  const end = performance.now() + seconds * 1000;
  const jobs = Array.from({ length: atATime }, () => ({ name: "job", data }));
  let added = 0;
  const add = async (queue) => {
    while (performance.now() < end) {
      await (atATime === 1 ? queue.add("job", data) : queue.addBulk(jobs));
      added += atATime;
    }
  };
  await Promise.all(queues.map(add));
  console.log(added);

  await input.next();
  let finished = 0;
  await new Promise((resolve, reject) => {
    for (const worker of workers) {
      worker.on("completed", () => ++finished === added && resolve()).on("error", reject);
      worker.run().catch(reject);
    }
  });
  console.log(finished);
}

async function backlog(concurrency, jobCount, seconds, failingPercent) {
  const input = createInterface({ input: process.stdin })[Symbol.asyncIterator]();
  const queue = new Queue(name, { connection });
  const work = async (job) => {
    if (job.name !== "failing") return;
    await pause(200);
    throw new Error("timed out");
  };
  const worker = new Worker(name, work, { connection, concurrency, autorun: false });
  await Promise.all([queue.waitUntilReady(), worker.waitUntilReady()]);
  console.log(0);

  await input.next();
  const failing = { name: "failing", data, opts: { attempts: 2 } };
  const jobs = Array.from({ length: 100 }, (_, index) => (index < failingPercent ? failing : { name: "job", data }));
  let added = 0;
  const add = async () => {
    while (added < jobCount) {
      added += jobs.length;
      await queue.addBulk(jobs);
    }
  };
  await Promise.all(Array.from({ length: 10 }, add));
  console.log(added);

  await input.next();
  let finished = 0;
  await new Promise((resolve, reject) => {
    worker.on("completed", () => ++finished === added - (added * failingPercent) / 100 && resolve()).on("error", reject);
    worker.run().catch(reject);
    setTimeout(resolve, seconds * 1000);
  });
  console.log(finished);
}

async function latency(samples) {
  const queue = new Queue(name, { connection });
  const worker = new Worker(name, async () => performance.now(), { connection });
  await Promise.all([queue.waitUntilReady(), worker.waitUntilReady()]);
  for (let sample = 0; sample < samples; sample++) {
    await pause(10);
    const began = performance.now();
    const [[, received]] = await Promise.all([once(worker, "completed"), queue.add("job", data)]);
    console.log(Math.round((received - began) * 1000));
  }
}

await { throughput, backlog, latency }[command](...rest.map(Number));
// The connections would keep the process alive.
process.stdout.write("", () => process.exit(0));
