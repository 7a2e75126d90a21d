import type { RetryOptions } from "bullmq";
import { type Status, type Store } from "./store.js";
/** Each of `jobs` runs once more, however many calls retry it at the same time, or after one that was interrupted. */
export declare function retry(store: Store, jobs: Status[], resets?: RetryOptions): Promise<void>;
