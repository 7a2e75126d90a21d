// Records: browsing, searching, the live tail, the page of one record, and downloads.

import assert from "node:assert/strict";

import { BIG_NUMBER, FORMULAS, MARKUP, ORDER_COUNT, hostileBytes, orderTime, orderValue, shown, shownBytes } from "./fixture.js";
import { eventually } from "./tab.js";

const range = (first, end, step = 1) => Array.from({ length: Math.ceil((end - first) / step) }, (_, index) => first + index * step);
const ascending = (numbers) => numbers.toSorted((one, other) => one - other);

/** The numbers of the orders in the table. */
const orders = async (tab) => (await tab.rows("Records")).map((row) => Number(row[3].replace("order-", "")));

async function show(tab, fields) {
  await tab.fill(fields);
  await tab.press("Show");
}

export async function records(tab, fixture) {
  await browse(tab);
  await search(tab);
  await liveTail(tab, fixture);
}

async function browse(tab) {
  await tab.open("/topics/orders/records");
  assert.deepEqual(await orders(tab), range(190, 240).reverse());
  await tab.follow("Older");
  assert.deepEqual(await orders(tab), range(140, 190).reverse());
  await show(tab, { From: new Date(orderTime(230)).toISOString() });
  assert.deepEqual(ascending(await orders(tab)), range(230, 240));
  await show(tab, { From: 20, Partition: 1 });
  assert.deepEqual(await orders(tab), range(61, 211, 3));
  await tab.follow("Newer");
  assert.deepEqual(await orders(tab), range(211, 240, 3));

  await tab.follow("79");
  await tab.shows(`{ "number": 238, "account": ${BIG_NUMBER}, "state": "paid" }`);
  await tab.follow("Text");
  await tab.shows(orderValue(238));
  await tab.follow("Hex");
  await tab.shows("00000000 7b 22 6e 75");
  await tab.follow("JSON");
  await tab.shows(`"account": ${BIG_NUMBER}`);

  await tab.open("/topics/payments/records");
  await tab.shows("undecided");
  await tab.field("Committed only").check();
  await tab.press("Show");
  await tab.shows("No records");
}

async function search(tab) {
  const finds = async (query, kind, expected) => {
    await show(tab, { Search: query, Match: { option: kind } });
    await tab.shows([`Searched ${ORDER_COUNT} of ${ORDER_COUNT} offsets`, `${expected.length} matches`]);
    assert.deepEqual(ascending(await orders(tab)), expected);
  };
  await tab.open("/topics/orders/records");
  await finds("refunded", "Text", [7, 87, 167]);
  await finds("^order-1[01]$", "Regex", [10, 11]);
  await finds("$.number >= 237", "JSON path", [237, 238, 239]);

  await tab.page.getByText("Download", { exact: true }).click();
  const lines = (await tab.download("JSON lines")).toString().trimEnd().split("\n");
  assert.deepEqual(lines.map((line) => JSON.parse(line).key).sort(), ["order-237", "order-238", "order-239"]);
  assert(lines.every((line) => line.includes(BIG_NUMBER)));

  tab.expectFailure(400);
  await show(tab, { Search: `(${MARKUP}`, Match: { option: "Regex" } });
  await tab.page.getByRole("alert").waitFor();
  assert.equal(await tab.field("Search").inputValue(), `(${MARKUP}`);
}

/** A search pauses after 50 matches. The browser holds its next step back, which would otherwise end before a click on Stop. */
export async function stopAndContinue(tab) {
  const progress = () => tab.page.getByRole("progressbar", { name: "Searched" }).evaluate((bar) => bar.position);
  await tab.open("/topics/orders/records?q=order-");
  await tab.link("Continue").waitFor();
  const [before, searched] = [await orders(tab), await progress()];
  assert(searched > 0 && searched < 1, `the progress is ${searched}`);

  await tab.page.route(/cursor=/, () => {});
  await Promise.all([tab.page.waitForRequest(/cursor=/), tab.link("Continue").click()]);
  await Promise.all([tab.page.waitForEvent("requestfailed"), tab.button("Stop").click()]);
  await tab.link("Continue").waitFor();
  await tab.page.unrouteAll();
  assert.deepEqual(await orders(tab), before);

  while ((await progress()) < 1) {
    await tab.link("Continue").click();
    await tab.button("Stop").waitFor({ state: "hidden" });
  }
  await tab.shows(`${ORDER_COUNT} matches`);
  assert.deepEqual(ascending(await orders(tab)), range(0, ORDER_COUNT));
  assert(await tab.link("Continue").isHidden());
}

export async function hostileRecords(tab) {
  await tab.open("/topics/hostile/records");
  await tab.shows([shownBytes("key"), shownBytes("value")]);
  await tab.page.getByText("Download", { exact: true }).click();
  const csv = (await tab.download("CSV")).toString();
  for (const formula of FORMULAS) assert(csv.includes(`,"'${formula}","'${formula}","'${formula}: ${formula}",`), csv);
  assert(csv.includes(`"base64:${hostileBytes("value").toString("base64")}"`), csv);

  await show(tab, { Search: `value${MARKUP}` });
  await tab.shows(["1 match", shownBytes("key"), shownBytes("value")]);
  await show(tab, { "Show as": { option: "Hex" } });
  await tab.shows("76 61 6c 75 65 22");
  await tab.follow("0");
  await tab.shows("00000000 76 61 6c 75 65 22");
  await tab.follow("Text");
  await tab.shows([shownBytes("key"), shownBytes("value"), shown("header"), shownBytes("content")]);
  assert.deepEqual(await tab.download("Download value"), hostileBytes("value"));

  await tab.open("/topics/hostile/partitions/0/records/1");
  const quoted = JSON.stringify(MARKUP).slice(1, -1);
  await tab.shows(`{ "${quoted}": "${quoted}\\u{202e}" }`);
}

/** A record opens below its row, and its fields become columns. */
export async function inPlace(tab) {
  const opened = tab.page.locator("tr.opened");
  const addColumn = async (path) => {
    await tab.page.locator("tr.record td.size").first().click();
    await tab.follow(path);
  };

  await tab.open("/topics/hostile/records?partition=0&from=0");
  await tab.button("Open offset 0").click();
  await tab.shows(["Key 00000000 6b 65 79 22", shown("header"), "Value 00000000 76 61 6c 75 65 22"], opened);
  await tab.check();
  await tab.button("Open offset 0").click();
  assert.equal(await opened.count(), 0);

  const path = `[${JSON.stringify(MARKUP)}]`;
  await tab.button("Open offset 1").click();
  await tab.follow(path);
  await tab.shows(path, tab.page.locator("thead"));
  const quoted = JSON.stringify(MARKUP).slice(1, -1);
  assert.deepEqual((await tab.rows("Records")).slice(0, 2).map((row) => row[4]), ["–", `"${quoted}\\u{202e}"`]);

  await tab.open("/topics/orders/records?partition=1&from=0");
  await addColumn("account");
  await addColumn("number");
  await tab.follow("Newer");
  assert.equal(new URL(tab.page.url()).searchParams.get("columns"), "account,number");
  assert.deepEqual((await tab.rows("Records"))[0].slice(3, 6), ["order-151", BIG_NUMBER, "151"]);

  tab.expectFailure(400);
  await show(tab, { Columns: MARKUP });
  await tab.shows("A column is a field such as");
}

async function liveTail(tab, fixture) {
  const produce = (body) => fixture.api("/topics/live/records", { method: "POST", body });
  const has = (expected) => eventually(async () => assert.deepEqual((await tab.rows("Records")).map((row) => row[4]), expected));
  await produce("before");
  await tab.open("/topics/live/records");
  await tab.press("Live tail");
  await tab.shows("Live: new records");
  await produce("first");
  await produce(hostileBytes("tail"));
  await has([shownBytes("tail"), "first"]);
  await tab.check();

  await tab.button("Pause").click();
  await tab.shows("Paused");
  await produce("missed");
  await tab.button("Resume").click();
  await tab.shows("Live: new records");
  await produce("resumed");
  await has(["resumed", shownBytes("tail"), "first"]);
}
