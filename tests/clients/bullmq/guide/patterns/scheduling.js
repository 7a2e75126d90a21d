// Job schedulers.
import { setTimeout as sleep } from "node:timers/promises";

import { boom, HOUR, messageOf, names, pick, until } from "../stage.js";

const YEARLY = { pattern: "0 8 1 1 *" };
const EACH_SECOND = { pattern: "* * * * * *" };

export default {
  async "every begins at once, with the template"(t, queue) {
    const first = await queue.upsertJobScheduler("sync", { every: HOUR }, { name: "tick", data: [1], opts: { attempts: 2 } });
    const [job] = await t.work(1);
    return [pick(job, "name", "data", "repeatJobKey"), job.opts.attempts, first.id === job.id];
  },
  async "every counts from the first job"(t, queue) {
    await queue.waitUntilReady();
    const began = Date.now();
    await queue.upsertJobScheduler("sync", { every: 2000 });
    const jobs = await t.work(2);
    return [names(jobs), jobs[1].data, jobs[1].processedOn - began >= 1700];
  },
  async "a pattern ticks"(t, queue) {
    await queue.upsertJobScheduler("sync", EACH_SECOND);
    const jobs = await t.work(2);
    return [names(jobs), jobs[0].id !== jobs[1].id];
  },
  async "a pattern with immediately"(t, queue) {
    await queue.upsertJobScheduler("sync", { ...YEARLY, immediately: true });
    return names(await t.work(1));
  },
  async "a pattern has a time zone, by default the local one"(_, queue) {
    await queue.upsertJobScheduler("tokyo", { ...YEARLY, tz: "Asia/Tokyo" });
    await queue.upsertJobScheduler("local", YEARLY);
    const [tokyo, local] = [await queue.getJobScheduler("tokyo"), await queue.getJobScheduler("local")];
    return [pick(tokyo, "key", "name", "pattern", "tz"), new Date(tokyo.next).getUTCHours(), new Date(local.next).getHours()];
  },
  async "repeating an upsert adds no job"(t, queue) {
    await queue.upsertJobScheduler("sync", { every: 24 * HOUR });
    await t.work(1);
    await queue.upsertJobScheduler("sync", { every: 24 * HOUR });
    return [await queue.getWaitingCount(), await queue.getJobSchedulersCount()];
  },
  async "an upsert replaces the template"(t, queue) {
    await queue.upsertJobScheduler("sync", YEARLY, { data: "old" });
    await queue.upsertJobScheduler("sync", EACH_SECOND, { data: "new" });
    return [(await t.work(1))[0].data, (await queue.getJobScheduler("sync")).template.data];
  },
  async "ticks do not pile up without a worker"(_, queue) {
    await queue.upsertJobScheduler("sync", EACH_SECOND);
    await sleep(3500);
    return queue.count();
  },
  async "the jobs of a scheduler have its retries and the queue's defaults"(t) {
    const queue = t.queue({ defaultJobOptions: { attempts: 2 } });
    await queue.upsertJobScheduler("sync", { every: HOUR }, { opts: { backoff: 50 } });
    return (await t.work(1, async (job) => job.attemptsMade === 0 && boom()))[0].attemptsMade;
  },
  async "a scheduler waits for its startDate"(t, queue) {
    const startDate = Date.now() + 2500;
    await queue.upsertJobScheduler("sync", { ...EACH_SECOND, startDate });
    return (await t.work(1))[0].processedOn >= startDate;
  },
  async "a scheduler's next job is the first after its startDate"(_, queue) {
    const repeat = { pattern: "30 8 * * mon-fri", tz: "Europe/Berlin", startDate: "2099-07-03T06:30:00Z" };
    const job = await queue.upsertJobScheduler("sync", repeat);
    return [new Date((await queue.getJobScheduler("sync")).next), job.delay > 24 * HOUR];
  },
  async "a run after the startDate waits for a worker"(t, queue) {
    await queue.waitUntilReady();
    const startDate = Date.now() + 1200;
    await queue.upsertJobScheduler("sync", { ...EACH_SECOND, startDate });
    await until(async () => Date.now() > startDate + 1100 && (await queue.count()) > 0);
    // No later tick can stand in for the run.
    await queue.promoteJobs();
    await queue.removeJobScheduler("sync");
    return names(await t.work(1));
  },
  async "every leaves one run for a late worker"(t, queue) {
    await queue.upsertJobScheduler("sync", { every: 1000 });
    const began = Date.now();
    await until(() => Date.now() > began + 1200);
    await queue.removeJobScheduler("sync");
    await queue.add("last", {});
    const ran = [];
    t.worker(async (job) => void ran.push(job.name));
    await until(() => ran.includes("last"));
    return ran;
  },
  async "drain and clean leave the job of a scheduler, until that is removed"(t, queue) {
    for (const key of ["kept", "removed"]) await queue.upsertJobScheduler(key, { ...YEARLY, immediately: true });
    await queue.removeJobScheduler("removed");
    await queue.drain(true);
    return [await queue.clean(0, 0, "wait"), await queue.count(), names(await t.work(1))];
  },
  async "a scheduler stops at its endDate"(t, queue) {
    await queue.waitUntilReady();
    const endDate = Date.now() + 2500;
    await queue.upsertJobScheduler("sync", { ...EACH_SECOND, endDate });
    const worker = t.worker();
    await sleep(endDate + 2500 - Date.now());
    await worker.close();
    const late = await messageOf(queue.upsertJobScheduler("late", { ...EACH_SECOND, endDate }));
    return [(await queue.getCompletedCount()) <= 3, late];
  },
  async "schedulers are listed by their next job"(_, queue) {
    for (const minute of [2, 3, 1]) await queue.upsertJobScheduler(`at-${minute}`, { pattern: `${minute} 8 29 2 *` });
    const lists = [await queue.getJobSchedulers(), await queue.getJobSchedulers(0, 1, true)];
    return [lists.map((list) => list.map(({ key }) => key)), await queue.getJobScheduler("nope")];
  },
  async "removeJobScheduler leaves no delayed job"(t, queue) {
    await queue.upsertJobScheduler("sync", { every: HOUR });
    await t.work(1);
    return [await queue.removeJobScheduler("sync"), await queue.removeJobScheduler("sync"), await queue.count()];
  },
};
