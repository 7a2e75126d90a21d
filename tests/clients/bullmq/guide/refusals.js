// Patterns of the guide that Ottla lacks. Each must throw an error that contains its name here.

const add = (options) => (_, queue) => queue.add("a", {}, options);
const schedule = (repeat) => (_, queue) => queue.upsertJobScheduler("a", repeat);
const listen = (event) => async (t) => (await t.events()).on(event, () => {});
const ofJob = (call) => async (_, queue) => call(await queue.add("a", {}));

export default {
  FlowProducer: (t) => new t.library.FlowProducer({ connection: t.connection }),
  QueueEventsProducer: (t) => t.keep(new t.library.QueueEventsProducer(t.name, { connection: t.connection })).publishEvent({ eventName: "a" }),
  parent: add({ parent: { id: "1", queue: "bull:other" } }),
  lifo: add({ lifo: true }),
  priority: add({ priority: 256 }),
  "jobId and deduplication": add({ jobId: "a", deduplication: { id: "b" } }),
  extend: add({ deduplication: { id: "a", ttl: 5000, extend: true, replace: true }, delay: 5000 }),
  keepLastIfActive: add({ deduplication: { id: "a", keepLastIfActive: true } }),
  limit: schedule({ every: 1000, limit: 3 }),
  every: schedule({ every: 100 }),
  "every and startDate": schedule({ every: 1000, startDate: Date.now() + 5000 }),
  'event "waiting"': listen("waiting"),
  'event "active"': listen("active"),
  "updateProgress outside": ofJob((job) => job.updateProgress(1)),
  "updateData outside": ofJob((job) => job.updateData({})),
  changeDelay: ofJob((job) => job.changeDelay(10)),
  changePriority: ofJob((job) => job.changePriority({ priority: 1 })),
  repeat: add({ repeat: { every: 1000 } }),
  lastEventId: (t) => t.events({ lastEventId: "17-0" }),
  "Redis command hset": async (_, queue) => (await queue.getBackend().client).hset("a", "b", "c"),
};
