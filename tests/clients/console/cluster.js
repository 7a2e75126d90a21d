// The rebalance, and the pages of a cluster that has lost node 3.

import assert from "node:assert/strict";

import { complete } from "./dialogs.js";
import { eventually } from "./tab.js";

export async function rebalanceNothing(tab) {
  await tab.open("/rebalance");
  await tab.press("Preview");
  await tab.shows("The replicas are balanced");
  await tab.press("Start rebalance");
  await tab.shows("Done.");
}

/** Moves one of two partitions off broker 1. The throttle keeps the move going until the page has shown it. */
export async function rebalance(tab, fixture) {
  const admin = fixture.kafka.admin();
  const replicaAssignment = [0, 1].map((partition) => ({ partition, replicas: [1] }));
  await admin.createTopics({ topics: [{ topic: "skewed", replicaAssignment }] });
  const messages = [0, 1].map((partition) => ({ partition, value: Buffer.alloc(1_000_000) }));
  for (let megabytes = 0; megabytes < 30; megabytes++) await fixture.producer.send({ topic: "skewed", messages });
  const brokerCount = async () => new Set((await fixture.api("/topics/skewed")).partitions.flatMap((it) => it.replicas)).size;

  await tab.open("/");
  await tab.shows(["Healthy", "3 of 3 brokers up"]);
  await tab.follow("Rebalance");
  await complete(tab, {
    fields: { Throttle: 1 },
    preview: [/partitions? will move/],
    verb: "Start rebalance",
    state: brokerCount,
    before: 1,
    after: 2,
  });
  await tab.follow("Show the progress");
  await tab.shows(["Rebalancing", "left to copy", "skewed-"]);
  assert((await tab.page.getByRole("progressbar", { name: "Progress" }).evaluate((bar) => bar.position)) < 1);

  const rates = ["leader", "follower"].flatMap((side) => ["--set", `${side}.replication.throttled.rate=1000000000`]);
  await Promise.all([1, 2, 3].map((broker) => fixture.ottla(["config", "alter", "--broker", broker, ...rates])));
  await tab.shows(["Rebalance complete", /\b(\d+) of \1 moves? done/]);
  await fixture.ottla(["topic", "delete", "skewed"]);
}

/** The open overview notices the loss by itself. */
export async function killNode(tab, pid) {
  await tab.open("/");
  process.kill(pid, "SIGKILL");
  await tab.shows(["2 of 3 brokers up", /Broker 3 \(.*\) is (fenced|unreachable)/]);
}

export async function showsOutage(tab, fixture) {
  const internal = ["__consumer_offsets", "__transaction_state", "__queue_state"];
  for (const topic of ["orders", "hostile", "payments", "live", "mail", "dlq.mail", ...internal]) {
    await eventually(async () => {
      const { partitions } = await fixture.api(`/topics/${topic}`);
      assert(partitions.every(({ leader, in_sync_replicas }) => [1, 2].includes(leader) && !in_sync_replicas.includes(3)));
    });
  }
  await tab.open("/");
  await tab.shows(["3 fenced", "ottla broker unregister 3", "under-replicated"]);
  await tab.follow("Topics");
  await tab.shows("orders 3 under-replicated");
  await tab.open("/topics/orders");
  await tab.shows("3 not in ISR");
}
