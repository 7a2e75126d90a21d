// The login over HTTPS, under a path prefix, and the pages of users, ACLs and quotas.

import assert from "node:assert/strict";

import { MARKUP, hostile, shown } from "./fixture.js";
import { changesSecurity, isDenied } from "./security.js";

const PASSWORD = "correct horse";

/** A name that can be typed into the form. */
const READER = `reader${MARKUP}`;

async function logIn(tab, user, password) {
  await tab.fill({ User: user, Password: password });
  await tab.press("Log in");
}

export async function login(tab, fixture) {
  await Promise.all([
    ...["admin", READER, hostile("user")].map((user) => fixture.ottla(["user", "add", user, "--password-stdin"], PASSWORD)),
    fixture.ottla(["acl", "add", "--user", READER, "--consumer", "--topic", "shared", "--group", hostile("group")]),
    fixture.ottla(["quota", "set", "--user", hostile("user"), "--client", hostile("client"), "producer_byte_rate=1048576"]),
    ...["shared", "secret"].map((topic) => fixture.createTopic(topic, 1, 1)),
  ]);

  // Without an identity provider, its two pages are the form.
  for (const path of ["/login/provider", "/login/callback", "/users"]) await tab.open(path);
  tab.expectFailure(401);
  await logIn(tab, READER, "wrong");
  await tab.page.getByRole("alert").waitFor();
  assert.equal(await tab.field("User").inputValue(), READER);
  await logIn(tab, "admin", PASSWORD);
  assert.equal(tab.page.url(), `${tab.base}/users`);
  const cookies = await tab.page.context().cookies();
  assert.deepEqual(cookies.map(({ secure, httpOnly }) => ({ secure, httpOnly })), [{ secure: true, httpOnly: true }]);
  await tab.shows([READER, shown("user"), "SCRAM-SHA-256"]);
  await tab.follow("ACLs");
  await tab.shows([`User:${READER}`, shown("group")]);
  await tab.follow("Quotas");
  await tab.shows([shown("user"), shown("client"), "producer_byte_rate"]);
  await changesSecurity(tab, fixture);

  // The script's requests and the forms have the prefix and the session too.
  await tab.follow("Topics");
  await tab.follow("shared");
  await tab.press("Live tail");
  await tab.shows("Live: new records");
  const other = await tab.another();
  await other.open("/topics/shared/produce");
  await other.fill({ Value: "behind the login" });
  await other.press("Preview");
  await other.press("Produce record");
  await other.page.close();
  await tab.shows("behind the login");

  // The record in `shared` has a schema that only a subject of `secret` has.
  for (const [topic, schema] of [["secret", { value_schema: '"string"' }], ["shared", { value_schema_id: 1 }]]) {
    const headers = { "Content-Type": "application/vnd.kafka.avro.v2+json" };
    const request = [`${tab.base}/topics/${topic}`, { method: "POST", headers, body: JSON.stringify({ ...schema, records: [{ value: "hi" }] }) }];
    assert.equal(await tab.page.evaluate(async (request) => (await fetch(...request)).status, request), 200);
  }
  await tab.shows('schema 1 "hi"');

  await tab.press("Log out");
  await tab.open("/");
  await logIn(tab, READER, PASSWORD);
  await tab.shows(READER, tab.page.getByRole("banner"));
  assert.deepEqual((await tab.rows("topics")).map(([topic]) => topic), ["shared"]);
  await tab.follow("shared");
  await tab.shows(["Not decoded: the ACLs deny reading schema 1", "\\u{4}hi"]);
  await tab.follow("Schemas");
  await tab.shows("No schemas yet");
  tab.expectFailure(403);
  await tab.open("/topics/secret/records");
  await tab.shows("Not allowed");
  await fixture.ottla(["acl", "add", "--user", READER, "--operation", "describe,describe-configs", "--cluster"]);
  await isDenied(tab, fixture);
  await tab.press("Log out");
  assert.deepEqual(await tab.page.context().cookies(), []);
}
