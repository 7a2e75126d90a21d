// Calls that must compile against the package's declarations and BullMQ's, and calls that must not. It is never run.

import { Queue, QueueEvents, setDefaultBackendFactory, Worker, withBackend } from "bullmq";

import { ottlaBackend } from "../dist/index.js";

setDefaultBackendFactory(ottlaBackend({ host: "localhost", port: 9644, maxRetriesPerRequest: null }));
// @ts-expect-error: there is no such option.
ottlaBackend({ db: 1 });

const connection = {};
const ordered = new Queue("accounts", { connection }, ottlaBackend({ orderByKey: true }));
await ordered.add("debit", { cents: 100 }, { group: { id: "ann" }, attempts: 3 });
await ordered.addBulk([{ name: "debit", data: {}, opts: { group: { id: 7 } } }]);
// @ts-expect-error: a group has an id.
await ordered.add("debit", {}, { group: "ann" });

const audit = ottlaBackend({ shareGroup: "audit" });
new Worker("accounts", async (job) => job.opts.group?.id satisfies string | number | undefined, { connection }, audit);
new QueueEvents("accounts", { connection }, audit);

const typed = new (withBackend(audit).Queue)<{ cents: number }>("accounts", { connection });
await typed.add("debit", { cents: 100 }, { group: { id: "ann" } });
// @ts-expect-error: the data has another type.
await typed.add("debit", { cents: "100" });
