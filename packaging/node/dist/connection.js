"use strict";
// The connection: the addresses of the nodes, and the login.
Object.defineProperty(exports, "__esModule", { value: true });
exports.CONNECTION_OPTIONS = exports.PORT_HINT = void 0;
exports.parseConnection = parseConnection;
const node_net_1 = require("node:net");
const check_js_1 = require("./check.js");
const HTTP_PORT = 9644;
const REDIS_PORT = 6379;
const KAFKA_PORT = 9092;
exports.PORT_HINT = `the package needs the port of Ottla's HTTP API, which is ${HTTP_PORT} by default`;
exports.CONNECTION_OPTIONS = [
    ...["host", "port", "url", "nodes", "username", "password", "tls", "silenceTimeout", "retryTimeout"],
    ...["maxRetriesPerRequest", "enableReadyCheck"],
];
function parseConnection(options = {}) {
    return {
        urls: addresses(options).map((address) => toUrl(address, Boolean(options.tls))),
        authorization: authorization(options),
        tls: options.tls,
        silenceMs: (0, check_js_1.integer)("silenceTimeout", options.silenceTimeout ?? 4000, 8, 3_600_000),
        retryMs: (0, check_js_1.integer)("retryTimeout", options.retryTimeout ?? 60_000, 0),
    };
}
function addresses({ host, port, url, nodes }) {
    if ([host ?? port, url, nodes].filter((given) => given !== undefined).length > 1) {
        throw new TypeError("a connection has either host and port, or url, or nodes");
    }
    if (nodes === undefined)
        return [url ?? { host, port }];
    if (!Array.isArray(nodes) || nodes.length === 0)
        throw new TypeError("nodes must be an array with an address");
    return nodes;
}
function toUrl(address, hasTls) {
    const written = typeof address === "string" ? address : join(address, hasTls);
    const url = URL.canParse(written) ? new URL(written) : undefined;
    // These messages do not repeat the URL, which may contain a password.
    if (url?.protocol !== "https:" && url?.protocol !== "http:") {
        throw new TypeError(`a node's address must be a URL with http:// or https://, or a host and a port: ${exports.PORT_HINT}`);
    }
    if (url.username || url.password)
        throw new TypeError("give username and password as options, not in the URL");
    if (hasTls && url.protocol === "http:")
        throw new TypeError(`${url.origin} must begin with https:// if there is tls`);
    if (Number(url.port) === REDIS_PORT)
        throw new TypeError(`port ${REDIS_PORT} is for Redis clients: ${exports.PORT_HINT}`);
    if (Number(url.port) === KAFKA_PORT)
        throw new TypeError(`port ${KAFKA_PORT} is for Kafka clients: ${exports.PORT_HINT}`);
    return url;
}
function join(address, hasTls) {
    (0, check_js_1.checkOptions)("node", address, ["host", "port"]);
    const host = (0, check_js_1.text)("host", address.host ?? "localhost");
    // A port from an environment variable is a string.
    const port = (0, check_js_1.integer)("port", Number(address.port ?? HTTP_PORT), 1, 65_535);
    return `${hasTls ? "https" : "http"}://${(0, node_net_1.isIPv6)(host) ? `[${host}]` : host}:${port}`;
}
function authorization({ username, password }) {
    if (!username && !password)
        return undefined;
    if (!username || !password)
        throw new TypeError("a login needs both username and password");
    return `Basic ${Buffer.from(`${username}:${password}`).toString("base64")}`;
}
