// A module as the manuals of NestJS and Bull Board write it. Nothing in it knows of Ottla.
import { setTimeout as sleep } from "node:timers/promises";

import { BullMQAdapter } from "@bull-board/api/bullMQAdapter";
import { ExpressAdapter } from "@bull-board/express";
import { BullBoardModule } from "@bull-board/nestjs";
import {
  BullModule,
  InjectQueue,
  OnQueueEvent,
  OnWorkerEvent,
  Processor,
  QueueEventsHost,
  QueueEventsListener,
  WorkerHost,
} from "@nestjs/bullmq";
import { Injectable, Module } from "@nestjs/common";
import { type Job, Queue, UnrecoverableError } from "bullmq";

export interface Mail {
  to: string;
}

@Injectable()
export class MailService {
  constructor(@InjectQueue("mail") readonly queue: Queue<Mail, string>) {}

  send(name: "welcome" | "newsletter" | "invalid", to: string) {
    return this.queue.add(name, { to }, { jobId: `${name}-${to}` });
  }
}

// Each failover may stall a job.
@Processor("mail", { concurrency: 10, maxStalledCount: 5 })
export class MailProcessor extends WorkerHost {
  readonly sent = new Set<string>();
  readonly failures: string[] = [];

  async process(job: Job<Mail, string>): Promise<string> {
    if (job.name === "invalid") throw new UnrecoverableError("no such address");
    if (job.name === "welcome" && job.attemptsMade === 0) throw new Error("the mailbox is busy");
    if (job.name === "welcome") await job.updateProgress(100);
    // The worker holds some jobs at any time.
    await sleep(50);
    this.sent.add(job.data.to);
    return `sent to ${job.data.to}`;
  }

  @OnWorkerEvent("failed")
  onFailed(_job: Job, error: Error) {
    this.failures.push(error.message);
  }
}

@QueueEventsListener("mail")
export class MailEvents extends QueueEventsHost {
  readonly completed: string[] = [];

  @OnQueueEvent("completed")
  onCompleted({ jobId }: { jobId: string }) {
    this.completed.push(jobId);
  }
}

@Module({
  imports: [
    BullModule.forRoot({ connection: {}, prefix: "shop" }),
    BullModule.registerQueue({ name: "mail", defaultJobOptions: { attempts: 2, backoff: 50, removeOnComplete: 100 } }),
    BullBoardModule.forRoot({ route: "/queues", adapter: ExpressAdapter }),
    BullBoardModule.forFeature({ name: "mail", adapter: BullMQAdapter }),
  ],
  providers: [MailService, MailProcessor, MailEvents],
})
export class MailModule {}
