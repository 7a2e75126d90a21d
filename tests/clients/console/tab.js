// A tab of Chromium. It checks every page that it shows, and collects what the browser complains about.

import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";

import { chromium } from "playwright-core";

const TIMEOUT_MS = 60_000;
const DESKTOP = { width: 1280, height: 800 };
const PHONE = { width: 360, height: 740 };

/** Repeats `check` until it no longer throws, and returns its result. */
export async function eventually(check) {
  for (const deadline = Date.now() + TIMEOUT_MS; ; await pause(100)) {
    try {
      return await check();
    } catch (error) {
      if (Date.now() > deadline) throw error;
    }
  }
}

/** Runs `use` with a tab for the console at `base`, and returns the requests that succeeded. Fails if the browser has complained. */
export async function withTab(base, use) {
  // This build of Chromium has no windows of its own to draw, which saves much CPU time.
  const executablePath = process.env.PATH.split(":").map((folder) => `${folder}/chromium-headless-shell`).find(existsSync);
  assert(executablePath, "chromium-headless-shell is not installed");
  const args = ["--disable-gpu", "--disable-quic", "--disable-background-networking", "--disable-component-update", "--disable-sync"];
  const browser = await chromium.launch({ executablePath, args });
  const context = await browser.newContext({ viewport: DESKTOP, ignoreHTTPSErrors: true });
  context.setDefaultTimeout(TIMEOUT_MS);
  const log = { visits: new Set(), complaints: [], expectedFailures: [] };
  watch(context, base, log);
  const tab = new Tab(await context.newPage(), base, log);
  try {
    await use(tab);
    assert.deepEqual(log.complaints, []);
    return [...log.visits];
  } catch (error) {
    const text = await tab.page.locator("body").innerText({ timeout: 2000 }).catch(() => "");
    console.error(`${tab.page.url()} shows:\n${text.slice(0, 3000)}\nComplaints:`, log.complaints);
    throw error;
  } finally {
    await browser.close();
  }
}

function watch(context, base, log) {
  const { visits, complaints, expectedFailures } = log;
  // Chromium reports violations of the content security policy in its console too.
  context.on("console", (message) => {
    const expected = expectedFailures.findIndex((failure) => message.text().match(`^Failed to load resource: .*${failure}`));
    if (expected >= 0) expectedFailures.splice(expected, 1);
    else if (["error", "warning"].includes(message.type())) complaints.push(`${message.location().url}: ${message.text()}`);
  });
  context.on("weberror", (error) => complaints.push(`uncaught: ${error.error().stack}`));
  context.on("dialog", (dialog) => {
    complaints.push(`a script opened a dialog: ${dialog.message()}`);
    return dialog.dismiss();
  });
  context.on("request", (request) => {
    const isAllowed = [base, log.otherOrigin].some((allowed) => request.url().startsWith(`${allowed}/`));
    if (!isAllowed) complaints.push(`a request leaves the console: ${request.url()}`);
  });
  context.on("response", (response) => {
    if (response.status() < 400) visits.add(`${response.request().method()} ${response.url().slice(base.length).split("?")[0]}`);
  });
}

class Tab {
  constructor(page, base, log) {
    Object.assign(this, { page, base, log, main: page.locator("main") });
  }

  async another() {
    return new Tab(await this.page.context().newPage(), this.base, this.log);
  }

  link = (name) => this.page.getByRole("link", { name, exact: true });
  button = (name) => this.page.getByRole("button", { name, exact: true });
  /** `label` is a regular expression for the start of the label, which also contains the hint. */
  field = (label) => this.page.getByLabel(new RegExp(`^\\s*${label}`)).and(this.page.locator("input, textarea, select"));
  table = (name) => this.page.getByRole("region", { name, exact: true });

  /** The text of each cell of a table, without its head. */
  rows = (name) => this.table(name).locator(":scope > table > tbody > tr").evaluateAll((rows) => rows.map((row) => [...row.cells].map((it) => it.innerText)));

  open = (path) => this.navigate(() => this.page.goto(this.base + path));
  follow = (name) => this.navigate(() => this.link(name).first().click());
  press = (name) => this.navigate(() => this.button(name).click());
  type = (key) => this.navigate(() => this.page.keyboard.press(key));

  /** Runs `action`, which loads a page, and checks that page. */
  async navigate(action) {
    const isPage = (response) => response.request().isNavigationRequest() && response.status() !== 303;
    const [response] = await Promise.all([this.page.waitForResponse(isPage), this.page.waitForEvent("load"), action()]);
    const policy = response.headers()["content-security-policy"];
    assert.match(policy, /default-src 'none'/);
    assert.doesNotMatch(policy, /unsafe|\*/);
    await this.check();
  }

  /** Checks that hostile text has not become markup or stayed invisible, and that the page fits a phone. */
  async check() {
    await this.page.setViewportSize(PHONE);
    const found = await this.page.evaluate(() => ({
      injected: [...document.querySelectorAll("[data-injected], [onerror], img[src=x], body script")].map((it) => it.outerHTML),
      invisible: document.body.innerText.match(/[\0-\x08\x0b-\x1f\x7f\u202e]/g) ?? [],
      overflow: document.documentElement.scrollWidth - document.documentElement.clientWidth,
    }));
    await this.page.setViewportSize(DESKTOP);
    for (const markup of found.injected) this.log.complaints.push(`${this.page.url()} has injected markup: ${markup}`);
    if (found.invisible.length > 0) this.log.complaints.push(`${this.page.url()} has the raw characters ${escape(found.invisible)}`);
    if (found.overflow > 0) this.log.complaints.push(`${this.page.url()} is ${found.overflow} px too wide for a phone`);
  }

  /** Allows one error in the browser's console, about a request that fails with this status or network error. */
  expectFailure(failure) {
    this.log.expectedFailures.push(failure);
  }

  /** Waits until the visible text of `within` has each of `texts`, which are strings or regular expressions. */
  shows(texts, within = this.main) {
    return eventually(async () => {
      const shown = (await within.innerText()).replace(/\s+/g, " ");
      for (const text of [texts].flat()) assert(text.test?.(shown) ?? shown.includes(text), `the page does not show ${text}`);
    });
  }

  async fill(fields) {
    for (const [label, value] of Object.entries(fields)) {
      await (value.option ? this.field(label).selectOption({ label: value.option }) : this.field(label).fill(String(value)));
    }
  }

  /** The content of the file that a link downloads. */
  async download(name) {
    const [download] = await Promise.all([this.page.waitForEvent("download"), this.link(name).click()]);
    return readFileSync(await download.path());
  }
}
