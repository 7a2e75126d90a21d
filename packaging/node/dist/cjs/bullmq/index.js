"use strict";
// `ottla/bullmq`: each name has the meaning and the default that it has in BullMQ, or throws an error that names it.
//
//   Queue ──► Listing, Schedulers ─┐
//   Worker ──► Attempt ──► Job ────┼──► Store ──► the parts of `../index.ts`
//   QueueEvents ───────────────────┘
//
// BullMQ knows more of a job than a node does. `options.ts` keeps the rest in a header, and `notes.ts` in the reason, the
// result and the progress.
Object.defineProperty(exports, "__esModule", { value: true });
exports.Worker = exports.QueueEventsProducer = exports.MetricsTime = exports.FlowProducer = exports.QueueEvents = exports.Queue = exports.Job = exports.WaitingError = exports.WaitingChildrenError = exports.RateLimitError = exports.DelayedError = exports.UnrecoverableError = exports.RequestError = void 0;
var errors_js_1 = require("../errors.js");
Object.defineProperty(exports, "RequestError", { enumerable: true, get: function () { return errors_js_1.RequestError; } });
Object.defineProperty(exports, "UnrecoverableError", { enumerable: true, get: function () { return errors_js_1.UnrecoverableError; } });
var errors_js_2 = require("./errors.js");
Object.defineProperty(exports, "DelayedError", { enumerable: true, get: function () { return errors_js_2.DelayedError; } });
Object.defineProperty(exports, "RateLimitError", { enumerable: true, get: function () { return errors_js_2.RateLimitError; } });
Object.defineProperty(exports, "WaitingChildrenError", { enumerable: true, get: function () { return errors_js_2.WaitingChildrenError; } });
Object.defineProperty(exports, "WaitingError", { enumerable: true, get: function () { return errors_js_2.WaitingError; } });
var job_js_1 = require("./job.js");
Object.defineProperty(exports, "Job", { enumerable: true, get: function () { return job_js_1.Job; } });
var queue_js_1 = require("./queue.js");
Object.defineProperty(exports, "Queue", { enumerable: true, get: function () { return queue_js_1.Queue; } });
var queue_events_js_1 = require("./queue-events.js");
Object.defineProperty(exports, "QueueEvents", { enumerable: true, get: function () { return queue_events_js_1.QueueEvents; } });
var unsupported_js_1 = require("./unsupported.js");
Object.defineProperty(exports, "FlowProducer", { enumerable: true, get: function () { return unsupported_js_1.FlowProducer; } });
Object.defineProperty(exports, "MetricsTime", { enumerable: true, get: function () { return unsupported_js_1.MetricsTime; } });
Object.defineProperty(exports, "QueueEventsProducer", { enumerable: true, get: function () { return unsupported_js_1.QueueEventsProducer; } });
var worker_js_1 = require("./worker.js");
Object.defineProperty(exports, "Worker", { enumerable: true, get: function () { return worker_js_1.Worker; } });
