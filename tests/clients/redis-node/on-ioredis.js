// The flow of README.md on ioredis.
import { Redis } from "ioredis";

/** @typedef {[id: string, fields: string[]]} Entry */

const [url, protocol, stream] = process.argv.slice(2);
const client = new Redis(url, { protocol: protocol === "2" ? 2 : 3 });
// ioredis would reconnect for ever, and hide the error.
client.on("error", (error) => {
  throw error;
});

/**
 * Finds a value in an array of names and values, which is how ioredis returns a map.
 * @param {unknown} pairs
 * @param {string} name
 */
function field(pairs, name) {
  const array = /** @type {unknown[]} */ (pairs);
  return array[array.indexOf(name) + 1];
}

/** @param {number} blockMs */
async function read(blockMs) {
  const reply = await client.xreadgroup("GROUP", "mail", "first", "COUNT", 10, "BLOCK", blockMs, "STREAMS", stream, ">");
  if (reply === null) console.log("nothing");
  const entries = /** @type {[string, Entry[]][] | null} */ (reply)?.[0][1] ?? [];
  for (const [id, fields] of entries) console.log("read", id, field(fields, "user"));
  return entries.map(([id]) => id);
}

/** @param {import("ioredis").ChainableCommander} commands */
async function results(commands) {
  return ((await commands.exec()) ?? []).map(([error, result]) => error ?? result);
}

console.log("protocol", field(await client.hello(), "proto"));
await client.xgroup("CREATE", stream, "mail", "0", "MKSTREAM");
await client.xgroup("CREATE", stream, "mail", "0").catch((error) => console.log("again", error.message.split(" ")[0]));
await read(20);
await read(50_000);

console.log("added", await client.xadd(stream, "*", "user", "bob"));
console.log("pipeline", ...(await results(client.pipeline().xadd(stream, "*", "user", "cy").xlen(stream))));
console.log("multi", ...(await results(client.multi().xadd(stream, "*", "user", "di").xlen(stream))));
console.log("acknowledged", await client.xack(stream, "mail", ...(await read(50_000))));
console.log("pending", ...(await client.xpending(stream, "mail")).slice(0, 2));

const [, claimed] = /** @type {[string, Entry[]]} */ (await client.xautoclaim(stream, "mail", "second", 0, "0-0"));
for (const [id, fields] of claimed) console.log("claimed", id, field(fields, "user"));
const held = /** @type {unknown[][]} */ (await client.xpending(stream, "mail", "-", "+", 10));
for (const [id, consumer, , deliveries] of held) console.log("held", id, consumer, deliveries);
for (const group of /** @type {unknown[]} */ (await client.xinfo("GROUPS", stream))) {
  console.log("group", field(group, "name"), field(group, "last-delivered-id"), field(group, "lag"));
}
const info = await client.xinfo("STREAM", stream);
console.log("stream", field(info, "length"), field(info, "last-generated-id"));
await client.quit();
