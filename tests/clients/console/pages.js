// The pages that only show something: their empty states, their content, lists, and the refresh.

import assert from "node:assert/strict";

import { MARKUP, ORDER_COUNT, hostileBytes, shown } from "./fixture.js";

export async function emptyStates(tab) {
  await tab.open("/");
  await tab.shows(["Healthy", "1 of 1 broker up"]);
  const states = {
    Topics: ["No topics yet", "ottla produce"],
    Groups: ["No groups yet", "ottla consume"],
    Queues: ["No queues yet", "ottla queue create"],
    Mirrors: ["No mirrors yet", "ottla mirror create"],
    Backup: ["No backup yet", "ottla start --bucket"],
    Transactions: ["No transactions yet", "transactional.id"],
    Clients: ["No client is connected"],
    Security: ["No users yet", "ottla user add"],
    ACLs: ["ACLs are off", "ottla secure init"],
    Quotas: ["No quotas yet", "ottla quota set"],
  };
  for (const [link, texts] of Object.entries(states)) {
    await tab.follow(link);
    await tab.shows(texts);
  }
  await tab.open("/reassignments");
  await tab.shows("No partition is moving");
  tab.expectFailure(404);
  await tab.open(`/group?id=${encodeURIComponent(MARKUP)}`);
  await tab.shows("Not found");
}

export async function pages(tab, fixture) {
  await tab.open("/");
  await tab.shows(["Records in", "Throughput", "Produce latency", "Controllers", "Disks"]);

  await tab.open("/topics/orders");
  await tab.shows([new RegExp(`Records ${ORDER_COUNT}`, "i"), "No group has committed"]);
  assert.deepEqual((await tab.rows("partitions")).map((row) => row[4]), ["80", "80", "80"]);
  await tab.follow("Settings");
  await tab.shows("cleanup.policy delete default");

  await fixture.withMember(async () => {
    await tab.follow("Groups");
    await tab.follow(shown("group"));
    await tab.shows(shown("group"), tab.page.getByRole("heading", { level: 1 }));
    await tab.shows([shown("client"), "hostile 0"], tab.table("Members"));
  });
  await tab.open("/topics/hostile");
  await tab.shows(shown("group"), tab.table("Readers"));

  await tab.follow("Transactions");
  await tab.follow(shown("id"));
  await tab.shows([shown("id"), "Ongoing", "payments 0"]);

  // The node decodes no name with broken UTF-8, so none can reach a page.
  assert.equal(await fixture.connectAs(hostileBytes("raw")), null);
  const socket = await fixture.connectAs(Buffer.from(`raw${MARKUP}\0\r\x7f`));
  await tab.follow("Clients");
  await tab.shows([shown("client"), `raw${MARKUP}\\u{0}\\r\\u{7f}`]);
  socket.destroy();

  const empty = { Backup: "No backup yet", Security: "No users yet", ACLs: "ACLs are off", Quotas: "No quotas yet" };
  for (const [link, text] of Object.entries(empty)) {
    await tab.follow(link);
    await tab.shows(text);
  }
}

export async function mirrors(tab) {
  await tab.open("/mirrors");
  await tab.follow("old");
  await tab.shows("copied mirroring 2 100% 0 0 s", tab.table("topics"));
  await tab.follow("copied");
  await tab.shows("1 mirroring 0 0 0 0 s", tab.table("partitions"));
}

export async function lists(tab, fixture) {
  const firstCells = async (table) => (await tab.rows(table)).map(([cell]) => cell);
  const sortBy = (column) => tab.navigate(() => tab.page.locator("th").getByRole("link", { name: column }).click());
  await fixture.createTopic("wide", 105, 1);
  await tab.open("/topics");
  await tab.page.keyboard.type("/E");
  await tab.type("Enter");
  const own = async () => (await firstCells("topics")).filter((topic) => !topic.startsWith("__"));
  assert.deepEqual(await own(), ["fresh-0", "hostile", "live", "orders", "payments", "wide"]);
  await tab.fill({ "Filter topics": "DE" });
  await tab.type("Enter");
  assert.deepEqual(await firstCells("topics"), ["orders", "wide"]);
  await sortBy("Partitions");
  assert.deepEqual(await firstCells("topics"), ["wide", "orders"]);
  await sortBy("Partitions");
  assert.deepEqual(await firstCells("topics"), ["orders", "wide"]);

  await tab.fill({ "Filter topics": MARKUP });
  await tab.type("Enter");
  await tab.shows("No topics match");
  assert.equal(await tab.field("Filter topics").inputValue(), MARKUP);
  await tab.follow("Clear the filter");
  await tab.follow("wide");
  await tab.shows(["No records yet", "curl -d hello"]);

  await tab.follow("Partitions and readers");
  await tab.shows("1–100 of 105");
  await tab.follow("Next");
  assert.deepEqual(await firstCells("partitions"), ["100", "101", "102", "103", "104"]);
  await tab.follow("Previous");
  assert.equal((await firstCells("partitions")).length, 100);
}

/** A second tab follows a change by itself, and says so while it cannot. `meanwhile` uses the time until its refresh. */
export async function refreshes(tab, fixture, meanwhile) {
  const other = await tab.another();
  await other.open("/topics?q=fresh");
  await other.shows("No topics match");
  await other.page.evaluate(() => (window.isSamePage = true));
  let isCutOff = true;
  await other.page.route("**/topics?q=fresh", (route) => {
    if (!isCutOff) return route.continue();
    other.expectFailure("ERR_CONNECTION_REFUSED");
    return route.abort("connectionrefused");
  });
  await fixture.createTopic("fresh-0", 1, 1);
  const outdated = other.page.getByRole("alert").getByText("this page is out of date");
  await Promise.all([outdated.waitFor().then(() => (isCutOff = false)), meanwhile()]);
  await other.link("fresh-0").waitFor();
  await other.page.getByRole("alert").waitFor({ state: "hidden" });
  assert(await other.page.evaluate(() => window.isSamePage));
  await other.page.close();
}
