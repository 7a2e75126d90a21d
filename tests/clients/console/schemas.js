// The schema registry: its pages, and records that have a schema. Subjects, field names, docs and values contain markup.

import assert from "node:assert/strict";
import { once } from "node:events";
import { request } from "node:http";
import { json as readJson } from "node:stream/consumers";

import { complete } from "./dialogs.js";
import { MARKUP } from "./fixture.js";
import { eventually } from "./tab.js";

const SUBJECT = `../a/b?c=%2F${MARKUP}\u202e`;
const SHOWN_SUBJECT = SUBJECT.replace("\u202e", "\\u{202e}");
const QUOTED = JSON.stringify(MARKUP).slice(1, -1);

/** The largest Avro long, which a JavaScript number would round. */
const LONG_MAX = "9223372036854775807";

const ADDRESS = { type: "record", name: "Address", fields: [{ name: "city", type: "string" }] };
const FIELDS = [{ name: "id", type: "long" }, { name: "name", type: "string", doc: MARKUP }];
const HOME = { name: "home", type: ["null", "Address"], default: null };
const user = (fields) => ({ type: "record", name: "User", doc: "A customer of the shop.", fields });

export async function schemas(tab, fixture, registry) {
  await fixture.createTopic("users", 1, 1);
  await withoutRegistry(tab, fixture);
  const ids = await register(registry);
  await subjects(tab);
  await versions(tab);
  await produce(tab, fixture, ids);
  await records(tab, fixture, ids);
  await liveTail(tab, fixture, ids);
  await evolve(tab, registry);
}

const post = (fixture, body, query = "") => fixture.api(`/topics/users/records${query}`, { method: "POST", body });
/** The bytes that begin a record with the schema `id`, in hex. A mirror makes the ids large. */
const prefixBytes = (id) => id.toString(16).padStart(10, "0").match(/../g);
const prefix = (id) => Buffer.from(prefixBytes(id).join(""), "hex");
/** The first version of a user in Avro. The id is below 64, and so is the length of the name. */
const encoded = (id, name) => Buffer.from([2 * id, 2 * name.length, ...Buffer.from(name)]);
const values = async (tab) => (await tab.rows("Records")).map((row) => row[4]);

async function withoutRegistry(tab, fixture) {
  await post(fixture, prefix(99));
  await tab.open("/topics/users/records");
  assert.deepEqual(await values(tab), ["\\u{0}\\u{0}\\u{0}\\u{0}c"]);
  await tab.follow("Produce");
  assert.equal(await tab.field("Subject of the value").count(), 0);
  await tab.open("/topics/users/schemas");
  await tab.shows("ottla schema register users-value");
  await tab.follow("Schemas");
  await tab.shows(["No schemas yet", "ottla start --registry"]);
  for (const path of ["/subject?name=a", "/subject/differences?name=a&from=1&to=2", "/schema?id=1"]) {
    tab.expectFailure(404);
    await tab.open(path);
    await tab.shows("There are no schemas yet");
  }
  await tab.open("/subject/register");
  await tab.fill({ Subject: "a", Schema: '{"type": "int", "logicalType": "Date"}' });
  await tab.press("Preview");
  await tab.shows(["first version", 'did you mean "date"']);
  assert.deepEqual((await fixture.api("/topics")).items.map(({ topic }) => topic), ["copied", "users"]);
}

async function register(registry) {
  const add = async (subject, schema, rest) => {
    const body = JSON.stringify({ schema: typeof schema === "string" ? schema : JSON.stringify(schema), ...rest });
    // `fetch` would resolve the subject `..` in the path.
    const path = `/subjects/${encodeURIComponent(subject)}/versions`;
    const options = { method: "POST", path, headers: { "Content-Type": "application/json" } };
    const [response] = await once(request(registry, options).end(body), "response");
    const { id, message } = await readJson(response);
    assert.equal(response.statusCode, 200, `${subject}: ${message}`);
    return id;
  };
  const first = await add("users-value", user(FIELDS));
  await add("address", ADDRESS);
  const second = await add("users-value", user([...FIELDS, HOME]), { references: [{ name: "Address", subject: "address", version: 1 }] });
  const key = await add("users-key", { type: "string" });
  const json = await add(SUBJECT, { description: MARKUP, properties: { [MARKUP]: { type: "string" } } }, { schemaType: "JSON" });
  await add("..", 'syntax = "proto3"; message Ping { string host = 1; }', { schemaType: "PROTOBUF" });
  await Promise.all(Array.from({ length: 101 }, (_, number) => add(`many-${1000 + number}`, { type: "int" })));
  return { first, second, key, json };
}

async function subjects(tab) {
  const names = async () => (await tab.rows("subjects")).map(([subject]) => subject);
  const filter = async (text) => {
    await tab.field("Filter subjects").fill(text);
    await tab.type("Enter");
  };
  await tab.open("/subjects");
  assert.deepEqual((await names()).slice(0, 3), ["..", SHOWN_SUBJECT, "address"]);
  await tab.follow("..");
  await tab.shows(["Protobuf", "string host = 1;"]);
  await tab.follow("Schemas");
  await tab.follow(SHOWN_SUBJECT);
  await tab.shows(SHOWN_SUBJECT, tab.page.getByRole("heading", { level: 1 }));
  await tab.shows(["JSON Schema", `"description": "${QUOTED}"`, `"${QUOTED}": { "type": "string" }`]);

  await tab.follow("Schemas");
  await filter("many-");
  assert.equal((await names()).length, 100);
  await tab.follow("Next");
  assert.deepEqual(await names(), ["many-1100"]);
  await filter(MARKUP);
  await tab.shows("No subjects match");
}

async function versions(tab) {
  await tab.open("/topics/users/schemas");
  assert.deepEqual((await tab.rows("subjects")).map((row) => row.slice(0, 3)), [["users-key", "Avro", "1"], ["users-value", "Avro", "2"]]);
  await tab.follow("users-value");
  await tab.shows(["Compatibility BACKWARD", "Version 2", `"doc": "${QUOTED}"`]);
  assert.deepEqual(await tab.rows("References"), [["Address", "address", "1"]]);
  await tab.follow("from version 1");
  const added = await tab.page.locator("ins").allInnerTexts();
  assert(added.some((line) => line.includes('"name": "home"')) && added.at(-1).includes("Reference Address"), added.join("\n"));
  assert.deepEqual(await tab.page.locator("del").allInnerTexts(), []);
  await tab.shows(`"doc": "${QUOTED}"`);
  await tab.fill({ "From version": 2 });
  await tab.press("Compare");
  await tab.shows("No differences");
}

async function evolve(tab, registry) {
  const subject = `made${MARKUP}`;
  const state = async () => {
    const response = await fetch(`${registry}/subjects/${encodeURIComponent(subject)}/versions`);
    return response.ok ? response.json() : [];
  };
  const rejects = async (status, schema, texts) => {
    await tab.fill({ Schema: typeof schema === "string" ? schema : JSON.stringify(schema) });
    tab.expectFailure(status);
    await tab.press("Preview");
    await tab.shows(texts);
    assert.equal(await tab.button("Register schema").count(), 0);
  };

  await tab.open("/subjects");
  await tab.follow("Register schema");
  const first = { Subject: subject, Schema: JSON.stringify(user(FIELDS)) };
  await complete(tab, { fields: first, preview: [subject, QUOTED], verb: "Register schema", state, before: [], after: [1] });

  await tab.follow("Open the subject");
  await tab.follow("New version");
  assert.deepEqual(JSON.parse(await tab.field("Schema").inputValue()), user(FIELDS));
  await rejects(409, user(FIELDS), "Version 1 has this schema already");
  await rejects(400, `"${QUOTED}"`, ["The schema is invalid", MARKUP]);
  await rejects(409, user([...FIELDS, { name: "age", type: "int" }]), ["Incompatible at the level BACKWARD", "User.age", '+ "name": "age"']);

  const second = { Schema: JSON.stringify(user([...FIELDS, HOME])), References: "Address=address:1" };
  const preview = ["Compatible at the level BACKWARD", '+ "name": "home"', "+ Reference Address"];
  await complete(tab, { fields: second, preview, verb: "Register schema", state, before: [1], after: [1, 2] });
}

async function produce(tab, fixture, ids) {
  await tab.open("/topics/users/produce");
  assert.equal(await tab.field("Subject of the value").inputValue(), "users-value");
  await tab.fill({ Value: '{"id": "one", "name": "Ada"}' });
  tab.expectFailure(400);
  await tab.press("Preview");
  await tab.shows("does not match schema");

  const state = async () => {
    const record = await fixture.api("/topics/users/partitions/0/records/1?decode=true");
    return record && [record.decoded_key.json, record.decoded_value.schema_id, record.decoded_value.json.name];
  };
  const fields = { "Key$": '"ada"', Value: `{"id": ${LONG_MAX}, "name": "${QUOTED}", "home": {"city": "London"}}` };
  const preview = [`schema ${ids.second}`, `"city": "London"`];
  await complete(tab, { fields, preview, verb: "Produce record", state, before: null, after: ["ada", ids.second, MARKUP] });
}

async function records(tab, fixture, ids) {
  await post(fixture, encoded(2, "Bob"), `?header=__value_schema_id:%${prefixBytes(ids.first).join("%")}`);
  await post(fixture, Buffer.concat([prefix(ids.json), Buffer.from(JSON.stringify({ [MARKUP]: "x" }))]));
  await post(fixture, Buffer.concat([prefix(ids.first), encoded(3, "Eve").subarray(0, 3)]));
  const ada = `schema ${ids.second} {"id":${LONG_MAX},"name":"${QUOTED}","home":{"city":"London"}}`;
  const bob = `schema ${ids.first} {"id":2,"name":"Bob"}`;
  await tab.open("/topics/users/records");
  const [broken, ...others] = await values(tab);
  assert.match(broken, /^not decoded \\u\{0\}/);
  assert.deepEqual(others, [`schema ${ids.json} {"${QUOTED}":"x"}`, bob, ada, "\\u{0}\\u{0}\\u{0}\\u{0}c"]);

  for (const [Search, option, expected] of [["$.home.city == \"London\"", "JSON path", ada], ['"id":2', "Text", bob]]) {
    await tab.fill({ Search, Match: { option } });
    await tab.press("Show");
    await tab.shows("Searched 5 of 5 offsets");
    assert.deepEqual(await values(tab), [expected]);
  }
  await tab.page.getByText("Download", { exact: true }).click();
  assert.match((await tab.download("CSV")).toString(), /"\{""id"":2,""name"":""Bob""\}"/);

  await tab.open("/topics/users/partitions/0/records/4");
  await tab.shows([`00000000 ${prefixBytes(ids.first).join(" ")}`, `Not decoded: it does not fit schema ${ids.first}`]);
  await tab.open("/topics/users/partitions/0/records/1");
  await tab.shows([`"ada"`, `"id": ${LONG_MAX}, "name": "${QUOTED}"`]);
  await tab.follow("Hex");
  await tab.shows(`00000000 ${prefixBytes(ids.second).join(" ")}`);
  await tab.follow(`schema ${ids.second}`);
  await tab.shows('"name": "home"');
  await tab.follow("users-value");
  await tab.shows("Version 2");
}

async function liveTail(tab, fixture, ids) {
  await tab.open("/topics/users/records?live=true");
  await tab.shows("Live: new records");
  await post(fixture, Buffer.concat([prefix(ids.first), encoded(5, "<i data-injected>\n")]));
  await eventually(async () => assert.deepEqual(await values(tab), [`schema ${ids.first} {"id":5,"name":"<i data-injected>\\n"}`]));
  await tab.check();
}
