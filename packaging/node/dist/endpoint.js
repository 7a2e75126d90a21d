"use strict";
// Requests to one node, over connections that are kept alive.
//
// A node may take 15 s to respond during a failover, so a slow response does not show that it hangs. If there are other
// nodes to turn to, a silent one is asked for `/healthz`, and is left only if it is silent about that too.
//
// Time is counted in ticks of a timer. A processor that blocks the event loop then costs one tick, and does not time
// out responses that have long arrived.
var __importDefault = (this && this.__importDefault) || function (mod) {
    return (mod && mod.__esModule) ? mod : { "default": mod };
};
Object.defineProperty(exports, "__esModule", { value: true });
exports.Endpoint = void 0;
const node_http_1 = __importDefault(require("node:http"));
const node_https_1 = __importDefault(require("node:https"));
const node_url_1 = require("node:url");
const connection_js_1 = require("./connection.js");
const errors_js_1 = require("./errors.js");
/** The ticks in `silenceTimeout`. */
const SILENT_TICKS_MAX = 8;
const SILENT_TICKS_TO_PROBE = 3;
/** The time for a response, even from a node that is alive. */
const RESPONSE_TICKS_MAX = 5 * SILENT_TICKS_MAX;
/** A node closes idle connections after 75 s. */
const IDLE_MS = 60_000;
/** Errors that no retry mends: the other side does not speak HTTP or TLS, or has the wrong certificate. */
const WRONG_PROTOCOL = /^(HPE_|EPROTO$|ERR_SSL_)/;
const WRONG_CERTIFICATE = /CERT|^UNABLE_TO_/;
class Endpoint {
    #origin;
    #prefix;
    #transport;
    #agent;
    #options;
    #tickMs;
    #hasPeers;
    /** The requests in flight, each with the ticks that it has left. */
    #pending = new Map();
    #ticker;
    #silentTicks = 0;
    #hasResponded = false;
    constructor(url, { urls, authorization, tls, silenceMs }) {
        const { hostname, port } = (0, node_url_1.urlToHttpOptions)(url);
        const headers = { "content-type": "application/json", ...(authorization && { authorization }) };
        this.#origin = url.origin;
        this.#prefix = url.pathname.replace(/\/$/, "");
        this.#transport = url.protocol === "https:" ? node_https_1.default : node_http_1.default;
        this.#agent = new this.#transport.Agent({ ...tls, keepAlive: true, timeout: IDLE_MS });
        this.#options = { hostname, port, headers, agent: this.#agent };
        this.#tickMs = silenceMs / SILENT_TICKS_MAX;
        this.#hasPeers = urls.length > 1;
    }
    /** True if the address has ever led to a server. */
    get hasResponded() {
        return this.#hasResponded;
    }
    /** Sends `request` once, and resolves with the response's JSON. Rejects with a `RequestError`. */
    async send(request) {
        const { status, body } = await this.#exchange(request).catch((error) => {
            throw this.#explain(error);
        });
        const json = parseObject(body);
        if (status === 200 && json)
            return json;
        if (status === 307)
            throw (0, errors_js_1.rejection)(status, `${this.#origin} redirects; a node with a login needs the option tls`);
        const foreign = `${this.#origin} responded with status ${status} and ${JSON.stringify(body.slice(0, 200))}`;
        throw (0, errors_js_1.rejection)(status, typeof json?.message === "string" ? json.message : foreign);
    }
    /** Fails the requests in flight, and closes all connections. */
    close() {
        clearInterval(this.#ticker);
        this.#agent.destroy();
    }
    #exchange({ method, path, body, waitMs = 0, signal }) {
        return new Promise((resolve, reject) => {
            const options = { ...this.#options, method, path: this.#prefix + path, signal };
            const request = this.#transport.request(options, (response) => {
                const chunks = [];
                this.#hasResponded = true;
                this.#silentTicks = 0;
                response.on("data", (chunk) => chunks.push(chunk)).on("error", reject);
                response.on("end", () => resolve({ status: response.statusCode ?? 0, body: Buffer.concat(chunks).toString() }));
            });
            request.on("error", reject).on("close", () => this.#pending.delete(request));
            if (this.#pending.size === 0)
                this.#silentTicks = 0;
            this.#pending.set(request, RESPONSE_TICKS_MAX + waitMs / this.#tickMs);
            this.#ticker ??= setInterval(() => this.#tick(), this.#tickMs).unref();
            request.end(body);
        });
    }
    #tick() {
        if (this.#pending.size === 0) {
            clearInterval(this.#ticker);
            this.#ticker = undefined;
            return;
        }
        if (this.#hasPeers)
            this.#silentTicks++;
        for (const [request, ticks] of this.#pending) {
            if (ticks > 0 && this.#silentTicks < SILENT_TICKS_MAX)
                this.#pending.set(request, ticks - 1);
            else
                request.destroy(Object.assign(new Error("timed out"), { code: "ETIMEDOUT" }));
        }
        // Any response is a sign of life, and the lack of one is counted above.
        if (this.#silentTicks === SILENT_TICKS_TO_PROBE)
            this.#exchange({ method: "GET", path: "/healthz" }).catch(() => { });
    }
    #explain(cause) {
        const code = cause.code ?? "";
        const isWrongCertificate = WRONG_CERTIFICATE.test(code);
        const retriable = !isWrongCertificate && !WRONG_PROTOCOL.test(code);
        const hint = isWrongCertificate ? "`tls: { ca }` names the certificate's authority" : connection_js_1.PORT_HINT;
        const message = `no HTTP response from ${this.#origin}: ${cause.message.trim() || code}`;
        return new errors_js_1.RequestError(this.#hasResponded ? message : `${message}; ${hint}`, { code, retriable, cause });
    }
}
exports.Endpoint = Endpoint;
function parseObject(body) {
    try {
        const json = JSON.parse(body);
        return typeof json === "object" && json !== null ? json : undefined;
    }
    catch {
        return undefined;
    }
}
