// Jest has a `require` of its own, which loads no ES modules, and other globals than Node's modules have.
const { readFile } = require("node:fs/promises");

const { Queue, QueueEvents, Worker } = require("ottla/bullmq");

const connection = { host: "127.0.0.1", port: Number(process.env.OTTLA_PORT) };

test("jobs complete and fail under Jest", async () => {
  const queue = new Queue("jest", { connection });
  const events = new QueueEvents("jest", { connection });
  const processor = async (job) => (job.name === "double" ? job.data * 2 : readFile("missing"));
  const worker = new Worker("jest", processor, { connection });
  try {
    await expect((await queue.add("double", 21)).waitUntilFinished(events)).resolves.toBe(42);
    await expect((await queue.add("read", {})).waitUntilFinished(events)).rejects.toThrow(/^ENOENT/);
  } finally {
    await Promise.all([worker.close(), events.close(), queue.close()]);
  }
}, 60_000);
