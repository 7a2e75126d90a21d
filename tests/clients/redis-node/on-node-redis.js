// The flow of README.md on node-redis.
import { createClient } from "redis";

const [url, protocol, stream] = process.argv.slice(2);
// Without a listener for errors, a broken connection ends the program.
const client = await createClient({ url, RESP: protocol === "2" ? 2 : 3 }).connect();

/** @param {number} blockMs */
async function read(blockMs) {
  const reply = await client.xReadGroup("mail", "first", { key: stream, id: ">" }, { COUNT: 10, BLOCK: blockMs });
  if (reply === null) console.log("nothing");
  /** @type {{ id: string, message: Record<string, string> }[]} */
  const entries = reply?.[0].messages ?? [];
  for (const { id, message } of entries) console.log("read", id, message.user);
  return entries.map(({ id }) => id);
}

console.log("protocol", (await client.hello()).proto);
await client.xGroupCreate(stream, "mail", "0", { MKSTREAM: true });
await client.xGroupCreate(stream, "mail", "0").catch((error) => console.log("again", error.message.split(" ")[0]));
await read(20);
await read(50_000);

console.log("added", await client.xAdd(stream, "*", { user: "bob" }));
console.log("pipeline", ...(await client.multi().xAdd(stream, "*", { user: "cy" }).xLen(stream).execAsPipeline()));
console.log("multi", ...(await client.multi().xAdd(stream, "*", { user: "di" }).xLen(stream).exec()));
console.log("acknowledged", await client.xAck(stream, "mail", await read(50_000)));
const summary = await client.xPending(stream, "mail");
console.log("pending", summary.pending, summary.firstId);

for (const entry of (await client.xAutoClaim(stream, "mail", "second", 0, "0-0")).messages) {
  console.log("claimed", entry?.id, entry?.message.user);
}
for (const entry of await client.xPendingRange(stream, "mail", "-", "+", 10)) {
  console.log("held", entry.id, entry.consumer, entry.deliveriesCounter);
}
for (const group of await client.xInfoGroups(stream)) console.log("group", group.name, group["last-delivered-id"], group.lag);
const info = await client.xInfoStream(stream);
console.log("stream", info.length, info["last-generated-id"]);
await client.close();
