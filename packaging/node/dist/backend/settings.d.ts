import { Getters } from "./getters.js";
export declare abstract class Settings extends Getters {
    #private;
    pause(pause: boolean): Promise<void>;
    setQueueMeta(values: Record<string, string | number>): Promise<number>;
    /** Without a global rate limit, the `limiter` of the queue's workers applies again. */
    removeQueueMetaFields(fields: string[]): Promise<number>;
    getQueueMeta(): Promise<Record<string, string>>;
    getQueueMetaFields(fields: string[]): Promise<(string | null)[]>;
    getQueueMetaField(field: string): Promise<string | null>;
    hasQueueMetaField(field: string): Promise<boolean>;
    isMaxed(): Promise<boolean>;
    setRateLimit(ms: number): Promise<void>;
    /** Only `rateLimit` has an end. A queue's rate spreads its jobs evenly. */
    getRateLimitTtl(): Promise<number>;
    removeRateLimitKey(): Promise<number>;
    protected limitLeft(): number;
}
