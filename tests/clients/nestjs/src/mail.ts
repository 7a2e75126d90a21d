// A module as NestJS's manual writes it for BullMQ. The folder `bullmq` makes that name stand for `ottla/bullmq`.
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
import { type Job, Queue } from "bullmq";

export interface Mail {
  to: string;
}

@Injectable()
export class MailService {
  constructor(@InjectQueue("mail") readonly queue: Queue<Mail, string>) {}

  welcome(to: string) {
    return this.queue.add("welcome", { to }, { jobId: `welcome-${to}` });
  }
}

@Processor("mail", { concurrency: 2 })
export class MailProcessor extends WorkerHost {
  readonly failures: string[] = [];

  async process(job: Job<Mail, string>): Promise<string> {
    if (job.attemptsMade === 0) throw new Error("the mailbox is busy");
    await job.updateProgress(100);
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
    BullModule.forRootAsync({
      useFactory: () => ({ connection: { host: "127.0.0.1", port: Number(process.env.OTTLA_PORT) }, prefix: "shop" }),
    }),
    BullModule.registerQueue({ name: "mail", defaultJobOptions: { attempts: 2, backoff: 50, removeOnComplete: 100 } }),
  ],
  providers: [MailService, MailProcessor, MailEvents],
})
export class MailModule {}
