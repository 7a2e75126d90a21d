// Uses the web console in Chromium, and prints the method and the path of each request that succeeded. ../README.md has the commands.

import { execFileSync } from "node:child_process";
import { fileURLToPath } from "node:url";

import { killNode, rebalance, rebalanceNothing, showsOutage } from "./cluster.js";
import { dialogs, withKeyboard } from "./dialogs.js";
import { Fixture } from "./fixture.js";
import { login } from "./login.js";
import { emptyStates, lists, mirrors, pages, refreshes } from "./pages.js";
import { queues } from "./queues.js";
import { hostileRecords, inPlace, records, stopAndContinue } from "./records.js";
import { schemas } from "./schemas.js";
import { withTab } from "./tab.js";

const [command, ...rest] = process.argv.slice(2);

const scenarios = {
  async "one-node"(tab, fixture) {
    await emptyStates(tab);
    await fixture.fill(1);
    await refreshes(tab, fixture, async () => {
      await pages(tab, fixture);
      await lists(tab, fixture);
    });
    await records(tab, fixture);
    await stopAndContinue(tab);
    await hostileRecords(tab);
    await inPlace(tab);
    await dialogs(tab, fixture, 1);
    await queues(tab, fixture);
    await withKeyboard(tab, fixture);
    await rebalanceNothing(tab);
  },

  async "three-nodes"(tab, fixture, pid) {
    await fixture.fill(3);
    await rebalance(tab, fixture);
    await killNode(tab, Number(pid));
    await showsOutage(tab, fixture);
    await pages(tab, fixture);
    await records(tab, fixture);
    await dialogs(tab, fixture, 2);
    await queues(tab, fixture);
  },

  login,

  async "schemas-and-mirrors"(tab, fixture, registry) {
    await schemas(tab, fixture, registry);
    await mirrors(tab);
  },
};

if (command === "check-types") {
  const tsc = fileURLToPath(new URL("node_modules/.bin/tsc", import.meta.url));
  const options = "--noEmit --allowJs --checkJs --strict --target es2022 --module es2022 --moduleDetection force --lib es2022,dom";
  execFileSync(tsc, [...options.split(" "), ...rest], { stdio: "inherit" });
} else {
  const [url, bootstrap, argument] = rest;
  const run = (tab) => scenarios[command](tab, new Fixture(url, bootstrap), argument);
  const signOn = async () => (await import("./sign-on.js")).singleSignOn(...rest);
  const visits = await (command === "single-sign-on" ? signOn() : withTab(url, run));
  // The clients' connections would keep the process alive.
  process.stdout.write(visits.map((visit) => `${visit}\n`).join(""), () => process.exit(0));
}
