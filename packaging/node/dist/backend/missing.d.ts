import type { IQueueBackend } from "bullmq";
import { Base } from "./base.js";
export declare function noFlows(what: string): Error;
export declare abstract class Missing extends Base {
    /** In place of the Redis client. Dashboards call `info`, and any other command throws. */
    get client(): Promise<unknown>;
    forQueue(name: string, prefix?: string): IQueueBackend;
    parseNodeKey(): never;
    addFlow(): Promise<never>;
    moveToWaitingChildren(): Promise<never>;
    removeChildDependency(): Promise<never>;
    removeUnprocessedChildren(): Promise<void>;
    getDependencyCounts(_jobId: string, types: string[]): Promise<number[]>;
    getDependencies(): Promise<{
        processed: {};
        unprocessed: never[];
        ignored: {};
        failed: never[];
    }>;
    getProcessedChildrenValues(): Promise<Record<string, string>>;
    getIgnoredChildrenFailures(): Promise<Record<string, string>>;
    paginate(): Promise<{
        cursor: string;
        items: never[];
        total: number;
        jobs: never[];
    }>;
    changeDelay(): Promise<never>;
    changePriority(): Promise<never>;
    removeDeduplicationKey(): Promise<never>;
    deleteDeduplicationKey(): Promise<never>;
    publishEvent(): Promise<never>;
    addLog(): Promise<number>;
    clearLogs(): Promise<void>;
    getJobLogs(): Promise<{
        logs: never[];
        count: number;
    }>;
    getMetrics(): Promise<[string[], string[], number]>;
    trimEvents(): Promise<number>;
    removeOrphanedJobs(): Promise<number>;
    removeDeprecatedPriorityKey(): Promise<number>;
}
