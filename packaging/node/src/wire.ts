// The JSON of the HTTP API, as far as the package uses it. `/api/v1/openapi.json` describes all of it.

export interface Header {
  key?: string | null;
  value?: string | null;
}

export interface Record {
  partition: number;
  offset: number;
  timestamp: number;
  key?: string | null;
  value?: string | null;
  value_base64?: string;
  headers: Header[];
  truncated?: unknown;
}

export interface NewJob {
  value: string;
  headers: Header[];
  key?: string;
  id?: string;
  unique_until?: "end" | "removal";
  unique_ms?: number;
  priority?: number;
  delay_ms?: number;
  /** In place of `delay_ms`. */
  at?: number;
  attempts?: number;
  backoff_ms?: number;
  backoff_type?: "exponential" | "fixed";
}

export interface AddedJob {
  id: string | null;
  duplicate: boolean | null;
}

export interface Place {
  partition: number;
  offset: number;
}

export interface Job extends Place {
  id: string;
  state: string;
  attempts: number | null;
  reason: string | null;
  result: string | null;
  result_truncated?: boolean;
  progress?: string | null;
  until?: number | null;
  /** The place of a dead job's letter. It is missing if the queue does not track that. */
  letter?: Place | null;
  record: Record | null;
}

export interface TakenJob extends Record {
  id: string;
  receipt: string;
  attempt: number;
  attempts_max: number;
  isolate: boolean;
  lock_ms: number;
}

export interface Verdict {
  verdict: "accept" | "release" | "reject" | "renew" | "defer";
  delay_ms?: number;
  reason?: string;
  result?: string;
  /** With `reject`: the dead jobs that stay. The others are removed. */
  keep?: { count?: number; age_ms?: number };
}

export interface Acknowledgement extends Verdict {
  receipt: string;
}

export interface Status {
  status: number;
  error?: { message: string };
}

export interface Take {
  jobs: TakenJob[];
  acknowledged?: Status[];
  take_failure?: Status;
}

export interface Rate {
  max: number;
  window_ms: number;
}

export interface Settings {
  order_by_key?: boolean;
  lock_ms?: number;
  rate?: Rate | { max: 0 };
  /** 0 removes the limit. */
  concurrency?: number;
}

export interface Queue {
  waiting: number;
  /** Those of `waiting` that have a priority. */
  prioritized: number;
  active: number;
  retrying: number;
  delayed: number;
  dying: number;
  dead: number | null;
  paused: boolean | null;
  unavailable_partitions: number[];
  http_workers?: { name: string | null; host: string; seen_at: number }[];
  settings: {
    order_by_key: boolean;
    rate_max: number | null;
    rate_window_ms: number | null;
    lock_ms: number | null;
    concurrency_max?: number | null;
    dead_letter_topic: string | null;
  } | null;
}

export interface NewSchedule {
  cron?: string;
  zone?: string;
  every_ms?: number;
  skip_if_waiting?: boolean;
  value: string;
  headers: Header[];
}

export interface Schedule {
  name: string;
  cron: string | null;
  zone: string | null;
  every_ms: number | null;
  value: string;
  headers: Header[];
  next_tick: number | null;
}

export interface Page<Item> {
  items: Item[];
  cursor: string | null;
  unavailable_partitions?: number[];
}

export interface Changes {
  items: Job[];
  cursor: string;
}

export interface DeadJob {
  letter: Place;
  timestamp: number;
  record: Record;
}

export interface DeadPage extends Page<DeadJob> {
  dead_letter_topic: string;
}
