// The connection: the addresses of the nodes, and the login.

import { isIPv6 } from "node:net";
import type { ConnectionOptions as TlsOptions } from "node:tls";

import { checkOptions, integer, text } from "./check.js";

const HTTP_PORT = 9644;
const REDIS_PORT = 6379;
const KAFKA_PORT = 9092;

export const PORT_HINT = `the package needs the port of Ottla's HTTP API, which is ${HTTP_PORT} by default`;

/** A URL such as `https://ottla-1:9644`, which may end in the console's path prefix, or a host and a port. */
export type NodeAddress = string | { host?: string; port?: number };

export interface ConnectionOptions {
  /** `localhost` by default. */
  host?: string;
  /** The port of the HTTP API, 9644 by default. */
  port?: number;
  /** In place of `host` and `port`. */
  url?: string;
  /** In place of `host` and `port`: the nodes of a cluster. The first is used until it fails, and then the next. */
  nodes?: readonly NodeAddress[];
  username?: string;
  password?: string;
  /** Turns on HTTPS, with options of `tls.connect` such as `ca`. */
  tls?: TlsOptions;
  /** The milliseconds after which a silent node is left for another, 4,000 by default. */
  silenceTimeout?: number;
  /** The milliseconds for which a call of a `Queue` is retried, 60,000 by default. */
  retryTimeout?: number;
  /** Has no effect. BullMQ requires it of ioredis. */
  maxRetriesPerRequest?: number | null;
  /** Has no effect. */
  enableReadyCheck?: boolean;
}

/** `ConnectionOptions` that are checked, with their defaults. */
export interface Connection {
  urls: URL[];
  authorization: string | undefined;
  tls: TlsOptions | undefined;
  silenceMs: number;
  retryMs: number;
}

export const CONNECTION_OPTIONS = [
  ...["host", "port", "url", "nodes", "username", "password", "tls", "silenceTimeout", "retryTimeout"],
  ...["maxRetriesPerRequest", "enableReadyCheck"],
];

export function parseConnection(options: ConnectionOptions = {}): Connection {
  return {
    urls: addresses(options).map((address) => toUrl(address, Boolean(options.tls))),
    authorization: authorization(options),
    tls: options.tls,
    silenceMs: integer("silenceTimeout", options.silenceTimeout ?? 4000, 8, 3_600_000),
    retryMs: integer("retryTimeout", options.retryTimeout ?? 60_000, 0),
  };
}

function addresses({ host, port, url, nodes }: ConnectionOptions): readonly NodeAddress[] {
  if ([host ?? port, url, nodes].filter((given) => given !== undefined).length > 1) {
    throw new TypeError("a connection has either host and port, or url, or nodes");
  }
  if (nodes === undefined) return [url ?? { host, port }];
  if (!Array.isArray(nodes) || nodes.length === 0) throw new TypeError("nodes must be an array with an address");
  return nodes;
}

function toUrl(address: NodeAddress, hasTls: boolean): URL {
  const written = typeof address === "string" ? address : join(address, hasTls);
  const url = URL.canParse(written) ? new URL(written) : undefined;
  // These messages do not repeat the URL, which may contain a password.
  if (url?.protocol !== "https:" && url?.protocol !== "http:") {
    throw new TypeError(`a node's address must be a URL with http:// or https://, or a host and a port: ${PORT_HINT}`);
  }
  if (url.username || url.password) throw new TypeError("give username and password as options, not in the URL");
  if (hasTls && url.protocol === "http:") throw new TypeError(`${url.origin} must begin with https:// if there is tls`);
  if (Number(url.port) === REDIS_PORT) throw new TypeError(`port ${REDIS_PORT} is for Redis clients: ${PORT_HINT}`);
  if (Number(url.port) === KAFKA_PORT) throw new TypeError(`port ${KAFKA_PORT} is for Kafka clients: ${PORT_HINT}`);
  return url;
}

function join(address: Exclude<NodeAddress, string>, hasTls: boolean): string {
  checkOptions("node", address, ["host", "port"]);
  const host = text("host", address.host ?? "localhost");
  // A port from an environment variable is a string.
  const port = integer("port", Number(address.port ?? HTTP_PORT), 1, 65_535);
  return `${hasTls ? "https" : "http"}://${isIPv6(host) ? `[${host}]` : host}:${port}`;
}

function authorization({ username, password }: ConnectionOptions): string | undefined {
  if (!username && !password) return undefined;
  if (!username || !password) throw new TypeError("a login needs both username and password");
  return `Basic ${Buffer.from(`${username}:${password}`).toString("base64")}`;
}
