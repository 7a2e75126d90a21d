// Jest has a `require` of its own, which loads no ES modules, and other globals than Node's modules have. The node has TLS and a login.
const { readFileSync } = require("node:fs");
const { readFile } = require("node:fs/promises");

const bullmq = require("bullmq");
const { ottlaBackend } = require("ottla/bullmq-backend");

const { OTTLA_PORT: port, OTTLA_CA: ca, OTTLA_PASSWORD: password } = process.env;
const connection = { host: "127.0.0.1", port: Number(port), username: "jest", password, tls: { ca: readFileSync(ca) } };
bullmq.setDefaultBackendFactory(ottlaBackend(connection));

jest.setTimeout(60_000);

test("jobs complete and fail", async () => {
  const queue = new bullmq.Queue("numbers", { connection });
  const events = new bullmq.QueueEvents("numbers", { connection });
  const processor = async (job) => (job.name === "double" ? job.data * 2 : readFile("missing"));
  const worker = new bullmq.Worker("numbers", processor, { connection });
  try {
    await expect((await queue.add("double", 21)).waitUntilFinished(events)).resolves.toBe(42);
    await expect((await queue.add("read", {})).waitUntilFinished(events)).rejects.toThrow(/^ENOENT/);
  } finally {
    await Promise.all([worker.close(), events.close(), queue.close()]);
  }
});

test("a sandboxed processor runs in a process of its own", async () => {
  const queue = new bullmq.Queue("sandboxed", { connection });
  const events = new bullmq.QueueEvents("sandboxed", { connection });
  const worker = new bullmq.Worker("sandboxed", require.resolve("./processor.js"), { connection });
  try {
    const job = await queue.add("double", 21);
    expect(await job.waitUntilFinished(events)).toEqual({ result: 42, parent: process.pid });
    expect((await queue.getJob(job.id)).progress).toBe(50);
  } finally {
    await Promise.all([worker.close(), events.close(), queue.close()]);
  }
});

test.each([
  ["a wrong password", { password: "wrong" }, { status: 401 }],
  ["an unknown authority", { tls: {} }, { message: expect.stringContaining("tls: { ca }") }],
])("%s is an error", async (_, change, error) => {
  const queue = new bullmq.Queue("refused", { connection }, ottlaBackend({ ...connection, ...change }));
  await expect(queue.add("double", 21)).rejects.toMatchObject(error);
  await queue.close();
});
