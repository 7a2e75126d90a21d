import type { JobsOptions } from "bullmq";
import type * as wire from "../wire.js";
export declare function headerValue(headers: wire.Header[], name: string): string | undefined;
/** The headers of `job` together with those for its retries. A schedule has no other place for them. */
export declare function headersWithRetries(job: wire.NewJob): wire.Header[];
/** The options of another kind of producer's job or schedule. */
export declare function foreignOptions(headers: wire.Header[], key?: string | null): JobsOptions;
