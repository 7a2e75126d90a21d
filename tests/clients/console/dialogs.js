// The actions. Each goes through its form, a preview that must change nothing, Edit, and the confirmation.

import assert from "node:assert/strict";

import { MARKUP, hostile, hostileBytes, shown, shownBytes } from "./fixture.js";
import { eventually } from "./tab.js";

/** Completes the open dialog. `state` reads what it changes, which must be `before` until the confirmation, and then `after`. */
export async function complete(tab, { fields, preview, verb, state, before, after }) {
  await eventually(async () => assert.deepEqual(await state(), before));
  if (fields) {
    await tab.fill(fields);
    await tab.press("Preview");
    await tab.press("Edit");
    for (const [label, value] of Object.entries(fields)) assert.equal(await tab.field(label).inputValue(), String(value), label);
    await tab.press("Preview");
  }
  await tab.shows(["Preview.", ...preview]);
  assert.deepEqual(await state(), before, `the preview of "${verb}" has changed something`);
  await tab.press(verb);
  await tab.shows("Done.");
  await eventually(async () => assert.deepEqual(await state(), after));
}

/** `replicas` is the number of brokers that are running. */
export async function dialogs(tab, fixture, replicas) {
  await topicDialogs(tab, fixture, replicas);
  await groupDialogs(tab, fixture);
}

const partitionCount = async (fixture, topic) => (await fixture.api(`/topics/${topic}`))?.partitions.length;
const recordsOf = async (fixture, topic) => (await fixture.api(`/topics/${topic}/records?partition=0`))?.records;

async function topicDialogs(tab, fixture, replicas) {
  const settings = async () => {
    const configs = await fixture.api("/topics/made/configs");
    const own = configs?.items.filter((config) => config.source === "topic");
    return own && [await partitionCount(fixture, "made"), ...own.map(({ name, value }) => `${name}=${value}`)];
  };
  await tab.open("/topics");
  await tab.follow("Create topic");
  await tab.fill({ Name: MARKUP, Settings: `${MARKUP}=1` });
  tab.expectFailure(400);
  await tab.press("Preview");
  await tab.page.getByRole("alert").waitFor();
  assert.deepEqual([await tab.field("Name").inputValue(), await tab.field("Settings").inputValue()], [MARKUP, `${MARKUP}=1`]);
  await complete(tab, {
    fields: { Name: "made", Partitions: 2, "Replication factor": replicas, Settings: "retention.ms=86400000" },
    preview: ["made will be created with 2 partitions", "retention.ms 86400000"],
    verb: "Create topic",
    state: settings,
    before: undefined,
    after: [2, "retention.ms=86400000"],
  });
  await tab.follow("Open the topic");

  await fixture.ottla(["group", "reset-offsets", "stopped", "--topic", "made", "--to", "end", "--execute"]);
  await eventually(async () => assert.equal((await fixture.api("/topics/made")).readers.length, 1));
  await tab.follow("Alter");
  assert.equal(await tab.field("Settings").inputValue(), "retention.ms=86400000\n");
  await complete(tab, {
    fields: { Partitions: 3, Settings: "max.message.bytes=500000" },
    preview: ["Partitions 2 3", "retention.ms 86400000 default", "66% of the keys", "beginning of the new partitions: stopped"],
    verb: "Alter topic",
    state: settings,
    before: [2, "retention.ms=86400000"],
    after: [3, "max.message.bytes=500000"],
  });
  await tab.follow("Show the settings");
  await tab.shows(/max\.message\.bytes 500000 .{0,12} topic/);

  await tab.open("/group?id=stopped");
  await tab.follow("Delete");
  await complete(tab, {
    preview: ["stopped will be deleted with its committed offsets", "made-2 0 0"],
    verb: "Delete group",
    state: async () => (await fixture.api("/groups/stopped"))?.partitions.length,
    before: 3,
    after: undefined,
  });
  await tab.open("/topics/made");

  const typed = [`key${MARKUP}`, `\n${MARKUP}\n\u202e`];
  await tab.follow("Produce");
  await complete(tab, {
    fields: { "Key$": typed[0], Partition: 0, Value: typed[1], Headers: `trace:${MARKUP}` },
    preview: ["will be written to made, partition 0", typed[0], `trace ${MARKUP}`, `${MARKUP} \\u{202e}`],
    verb: "Produce record",
    state: async () => (await recordsOf(fixture, "made")).map(({ key, value }) => [key, value]),
    before: [],
    after: [typed],
  });

  await tab.open("/topics/hostile/partitions/0/records/0");
  await tab.follow("Send again");
  await complete(tab, {
    fields: { "To topic": "made", Partition: 0 },
    preview: ["will be written to made", shown("header")],
    verb: "Send again",
    state: async () => (await recordsOf(fixture, "made")).length,
    before: 1,
    after: 2,
  });
  await tab.follow("Show the records");
  await tab.shows([shownBytes("key"), shownBytes("value")]);

  await tab.follow("Delete");
  await tab.follow("Cancel");
  await tab.follow("Delete");
  await complete(tab, {
    preview: ["made will be deleted with its 2 records"],
    verb: "Delete topic",
    state: () => partitionCount(fixture, "made"),
    before: 3,
    after: undefined,
  });
  await tab.follow("Show the topics");
}

async function groupDialogs(tab, fixture) {
  const committed = async () => (await fixture.api(`/groups/${encodeURIComponent(hostile("group"))}`)).partitions[0].committed_offset;
  await tab.open("/topics/hostile/delete");
  await tab.shows(shown("group"));
  await tab.follow("Groups");
  await tab.follow(shown("group"));
  await tab.follow("Reset offsets");
  await complete(tab, {
    fields: { "To(?!pic)": "beginning", Topic: "hostile" },
    preview: [shown("group"), "reads up to 9 records again", "hostile-0 9 0"],
    verb: "Reset offsets",
    state: committed,
    before: 9,
    after: 0,
  });
  await tab.follow("Show the group");

  await tab.follow("Skip");
  await complete(tab, {
    fields: { "Copy to topic": "poison" },
    preview: [shown("group"), "Offset 0 of hostile-0 will be skipped", shown("header")],
    verb: "Skip record",
    state: async () => [await committed(), (await recordsOf(fixture, "poison"))?.length],
    before: [0, undefined],
    after: [1, 1],
  });
  await tab.follow("poison");
  assert.deepEqual(await tab.download("Download value"), hostileBytes("value"));
}

export async function withKeyboard(tab, fixture) {
  const { keyboard } = tab.page;
  const tabTo = async (target) => {
    const element = await target.elementHandle();
    for (let presses = 0; !(await element.evaluate((it) => it.matches(":focus-visible"))); presses++) {
      assert(presses < 20, `Tab does not reach ${target}`);
      await keyboard.press("Tab");
    }
  };
  const skipNavigation = async () => {
    await tabTo(tab.link("Skip to the content"));
    await keyboard.press("Enter");
  };
  await tab.open("/topics");
  await skipNavigation();
  await tabTo(tab.link("Create topic"));
  await tab.type("Enter");
  await tabTo(tab.field("Name"));
  await keyboard.type("typed");
  await tabTo(tab.field("Partitions"));
  await keyboard.type("2");
  await tab.type("Enter");
  await tabTo(tab.button("Create topic"));
  assert.equal(await partitionCount(fixture, "typed"), undefined);
  await tab.type("Space");
  await tab.shows("Done.");
  await eventually(async () => assert.equal(await partitionCount(fixture, "typed"), 2));
}
