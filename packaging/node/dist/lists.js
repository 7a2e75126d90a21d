"use strict";
// The lists of a queue, whose pages are fetched as they are needed.
Object.defineProperty(exports, "__esModule", { value: true });
exports.checkAvailable = checkAvailable;
exports.pages = pages;
exports.whole = whole;
const errors_js_1 = require("./errors.js");
/** Throws if a list or a count lacks the jobs of some partitions. */
function checkAvailable(unavailable = []) {
    if (unavailable.length === 0)
        return;
    throw (0, errors_js_1.rejection)(503, `the leaders of these partitions do not respond: ${unavailable.join(", ")}`);
}
async function* pages(api, route, query = {}) {
    let cursor;
    do {
        const page = await api.call("GET", route, undefined, { ...query, cursor });
        checkAvailable(page.unavailable_partitions);
        yield page;
        cursor = page.cursor ?? undefined;
    } while (cursor !== undefined);
}
/** The records of a page share its size, so a large one is truncated there. */
async function whole(api, topic, record) {
    if (!record.truncated)
        return record;
    const path = `/api/v1/topics/${topic}/partitions/${record.partition}/records/${record.offset}`;
    return api.cluster.send({ method: "GET", path });
}
