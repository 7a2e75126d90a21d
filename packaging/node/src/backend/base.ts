// A backend's names, and its life from the first request to `close`.

import { EventEmitter } from "node:events";

import type { QueueEventsOptions, QueueOptions, WorkerOptions } from "bullmq";
import type { BackendOptions } from "../queue-api.js";
import { type Status, Store } from "../store/store.js";
import { Events } from "./events.js";
import { Intake } from "./intake.js";
import { missingJob } from "./json.js";
import type { Local } from "./local.js";
import { type WorkerSettings, workerSettings } from "./options.js";

/** The queue, worker or `QueueEvents` that a backend serves. */
export interface Owner {
  name: string;
  options: Partial<WorkerOptions> & Partial<Omit<QueueOptions & QueueEventsOptions, "settings">>;
  role: "queue" | "worker" | "events";
  /** The object of BullMQ itself, if it has shown itself to the factory. */
  emitter: EventEmitter | undefined;
  backendOptions: BackendOptions;
  local: Local;
}

export abstract class Base extends EventEmitter {
  readonly qualifiedName: string;
  /** There are no keys to address. */
  readonly keys = {};
  readonly minimumBlockTimeout = 0.001;
  closing: Promise<void> | undefined;
  protected readonly owner: Owner;
  protected readonly store: Store;
  /** Present for a worker. */
  protected readonly worker: { settings: WorkerSettings; intake: Intake } | undefined;
  /** Present for `QueueEvents`. */
  protected readonly events: Events | undefined;

  constructor(owner: Owner) {
    super();
    const { name, options, role, emitter, backendOptions, local } = owner;
    const settings = role === "worker" ? workerSettings(options) : undefined;
    this.owner = owner;
    this.store = new Store(name, options.prefix || undefined, backendOptions, settings?.setUp);
    this.qualifiedName = `${this.store.prefix}:${name}`;

    const report = (error: Error) => void (this.store.api.cluster.isClosed || this.emit("error", error));
    this.worker = settings && { settings, intake: new Intake(this.store, local, settings, report) };
    this.events = role === "events" ? new Events(this.store, emitter, options.lastEventId) : undefined;
  }

  async waitUntilReady(): Promise<void> {
    await this.store.api.ready();
    await this.events?.ready();
  }

  close(force = false): Promise<void> {
    this.closing ??= this.#close(force);
    return this.closing;
  }

  disconnect(): Promise<void> {
    return this.close(true);
  }

  /** `QueueEvents` calls it as it begins to run. */
  async setName(): Promise<void> {
    this.events?.begin();
  }

  toKey(type: string): string {
    return `${this.qualifiedName}:${type}`;
  }

  clientName(suffix = ""): string {
    return `${this.store.prefix}:${Buffer.from(this.store.name).toString("base64")}${suffix}`;
  }

  /** The job with this id, after any move that its processor in this process has asked for. */
  protected async find(jobId: string): Promise<Status | undefined> {
    await Promise.all(this.owner.local.leases(this.store.api.topic, jobId).map((lease) => lease.settle()));
    return this.store.find(String(jobId));
  }

  protected async existing(jobId: string, command: string): Promise<Status> {
    const status = await this.find(jobId);
    if (!status) throw missingJob(jobId, command);
    return status;
  }

  async #close(force: boolean): Promise<void> {
    await this.worker?.intake.close(force);
    await this.store.close();
    this.emit("close");
  }
}
