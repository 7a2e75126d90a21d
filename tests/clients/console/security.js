// The dialogs for users, ACLs and quotas, as a super user and as a user without the right.

import assert from "node:assert/strict";

import { complete } from "./dialogs.js";
import { MARKUP, hostile, shown } from "./fixture.js";

const NAME = `new${MARKUP}`;

const list = async (fixture, kind) => JSON.parse((await fixture.ottla([kind, "list", "--json"])).stdout);

/** Follows the link `name` in the row that has `text`. */
const followInRow = (tab, text, name) =>
  tab.navigate(() => tab.page.getByRole("row").filter({ hasText: text }).first().getByRole("link", { name, exact: true }).click());

export async function changesSecurity(tab, fixture) {
  await users(tab, fixture);
  await acls(tab, fixture);
  await quotas(tab, fixture);
}

async function users(tab, fixture) {
  const logsIn = async (password) => {
    const headers = { Authorization: `Basic ${btoa(`${NAME}:${password}`)}` };
    return (await tab.page.request.get(`${tab.base}/api/v1/topics`, { headers })).ok();
  };
  const state = async () => (await list(fixture, "user")).some(({ user }) => user === NAME);

  await tab.open("/users");
  await tab.follow("Add user");
  await complete(tab, { fields: { Name: NAME }, preview: [NAME], verb: "Add user", state, before: false, after: true });
  assert(await logsIn(await tab.page.locator("pre").innerText()));

  await tab.follow("Show the users");
  await followInRow(tab, NAME, "Password");
  await tab.fill({ Password: "typed by hand" });
  await tab.press("Replace password");
  assert(!(await tab.page.content()).includes("typed by hand") && (await logsIn("typed by hand")));

  await tab.follow("Show the users");
  await tab.follow("End sessions");
  const hasEnded = async () => (await fixture.ottla(["config", "describe", "--cluster"])).stdout.includes("new%22");
  const fields = { Name: `User:${NAME}` };
  await complete(tab, { fields, preview: [`of ${NAME}`], verb: "End sessions", state: hasEnded, before: false, after: true });

  await tab.follow("Show the users");
  await followInRow(tab, NAME, "Delete");
  await complete(tab, { preview: [NAME], verb: "Delete user", state, before: true, after: false });
}

async function acls(tab, fixture) {
  const of = (name) => async () => (await list(fixture, "acl")).filter((acl) => acl.resource_name === name).map((acl) => acl.operation);

  await tab.open("/acls");
  await tab.follow("Add ACLs");
  await tab.fill({ User: NAME, "Resource name": MARKUP, Pattern: { option: "A prefix" } });
  for (const operation of ["READ", "DESCRIBE"]) await tab.field(`${operation}$`).check();
  tab.expectFailure(400);
  await tab.press("Preview");
  await tab.shows("can match no topic");

  await tab.fill({ "Resource type": { option: "GROUP" } });
  const preview = ["2 ACLs", `User:${NAME}`, `GROUP ${MARKUP} PREFIXED`, "10.0.0.0/8"];
  await complete(tab, { fields: { Host: "10.0.0.0/8" }, preview, verb: "Add ACLs", state: of(MARKUP), before: [], after: ["READ", "DESCRIBE"] });

  await fixture.ottla(["acl", "add", "--user", "gone", "--operation", "read", "--group", hostile("gone")]);
  await tab.follow("Show the ACLs");
  await followInRow(tab, "User:gone", "Delete");
  await complete(tab, { preview: [shown("gone")], verb: "Delete ACL", state: of(hostile("gone")), before: ["READ"], after: [] });
}

async function quotas(tab, fixture) {
  const of = (user) => async () => (await list(fixture, "quota")).find(({ entity }) => entity.user === user)?.quotas;

  await tab.open("/quotas");
  await tab.follow("Set quotas");
  await tab.field("Default for each client-id").check();
  const fields = { User: NAME, consumer_byte_rate: "2M" };
  const preview = [`user ${NAME} with the default client-id`];
  await complete(tab, { fields, preview, verb: "Set quotas", state: of(NAME), before: undefined, after: { consumer_byte_rate: 2e6 } });

  await tab.follow("Show the quotas");
  await followInRow(tab, "producer_byte_rate", "Change");
  await complete(tab, {
    fields: { producer_byte_rate: "", request_percentage: 50 },
    preview: [shown("user"), shown("client"), "producer_byte_rate 1048576 –"],
    verb: "Set quotas",
    state: of(hostile("user")),
    before: { producer_byte_rate: 1048576 },
    after: { request_percentage: 50 },
  });

  await tab.follow("Show the quotas");
  await followInRow(tab, NAME, "Delete");
  await complete(tab, { preview: [NAME], verb: "Delete quotas", state: of(NAME), before: { consumer_byte_rate: 2e6 }, after: undefined });
}

/** The user may describe the cluster and its settings, and read the topic `shared`. */
export async function isDenied(tab, fixture) {
  const state = () => Promise.all(["user", "acl", "quota", "schema"].map((kind) => list(fixture, kind)));
  const before = await state();
  const denies = async (verb, right) => {
    tab.expectFailure(403);
    await tab.press(verb);
    await tab.shows(right, tab.page.getByRole("alert"));
  };
  const fills = async (path, fields) => {
    await tab.open(path);
    await tab.fill(fields);
  };

  await fills("/users/add", { Name: NAME });
  await tab.press("Preview");
  await denies("Add user", "ALTER on cluster");
  await fills("/users/logout", { Name: "admin" });
  await denies("Preview", "ALTER_CONFIGS on cluster");
  await fills("/acls/add", { User: NAME, "Resource name": "secret" });
  await tab.field("ALL$").check();
  await tab.press("Preview");
  await denies("Add ACLs", "ALTER on cluster");
  await fills("/quotas/set", { User: NAME, request_percentage: 1 });
  await tab.press("Preview");
  await denies("Set quotas", "ALTER_CONFIGS on cluster");
  await fills("/subject/register", { Subject: "shared-key", Schema: '"int"' });
  await tab.press("Preview");
  await denies("Register schema", /WRITE/);

  for (const [path, text, link, verb, right] of [
    ["/users", "admin", "Password", "Replace password", "ALTER on cluster"],
    ["/users", "admin", "Delete", "Delete user", "ALTER on cluster"],
    ["/acls", "shared", "Delete", "Delete ACL", "ALTER on cluster"],
    ["/quotas", "request_percentage", "Delete", "Delete quotas", "ALTER_CONFIGS on cluster"],
  ]) {
    await tab.open(path);
    await followInRow(tab, text, link);
    await denies(verb, right);
  }
  assert.deepEqual(await state(), before);
}
