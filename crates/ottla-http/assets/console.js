// @ts-check
// The console's pages work without this script. It refreshes them, continues a search, runs the live tail, and opens records in place.
// All markup comes from the node, which has escaped it.

const REFRESH_MS = 5000;
/** The matches after which a search pauses. */
const MATCHES_MAX = 50;
/** The rows that the live tail keeps. */
const TAIL_ROWS_MAX = 500;

/** @param {string} id */
const byId = (id) => document.getElementById(id);

/**
 * Fetches a page of the console. Leaves this one if the session has ended.
 * @param {string} url
 * @param {AbortSignal} [signal]
 * @returns {Promise<Document>}
 */
async function load(url, signal) {
  const response = await fetch(url, { signal });
  if (response.redirected) location.reload();
  return new DOMParser().parseFromString(await response.text(), "text/html");
}

/**
 * Shows why the page is out of date, or hides that.
 * @param {string | null} reason
 */
function showOutdated(reason) {
  const notice = byId("outdated");
  if (notice) Object.assign(notice, { hidden: !reason, textContent: reason });
}

/** @param {Document} page */
const failureOf = (page) => page.querySelector(".notice.bad:not([hidden])")?.textContent ?? "The node sent an unexpected page.";

const NO_RESPONSE = "The node does not respond, so this page is out of date.";

/**
 * Replaces the content of `live` every few seconds, unless the user is working in it.
 * @param {HTMLElement} live
 */
async function refresh(live) {
  const isInUse = () => {
    const selection = getSelection();
    return live.querySelector(":focus-visible, a:active") || (selection && !selection.isCollapsed);
  };
  for (;;) {
    await new Promise((resolve) => setTimeout(resolve, REFRESH_MS));
    if (document.hidden || isInUse()) continue;
    const page = await load(location.href).catch(() => null);
    const fresh = page?.getElementById("live");
    showOutdated(fresh ? null : page ? failureOf(page) : NO_RESPONSE);
    if (!fresh || isInUse()) continue;
    const scrolled = [...live.querySelectorAll(".table")].map((table) => table.scrollLeft);
    live.replaceChildren(...fresh.childNodes);
    live.querySelectorAll(".table").forEach((table, index) => (table.scrollLeft = scrolled[index] ?? 0));
  }
}

/**
 * Follows the steps of a search and collects their rows, until there are enough or the user stops it.
 * @param {HTMLElement} status
 * @param {HTMLElement} rows
 */
function search(status, rows) {
  const [stop, more, found, searched] = ["stop", "more", "found", "searched"].map(byId);
  if (!stop || !(more instanceof HTMLAnchorElement) || !found || !searched) return;
  let running = new AbortController();
  const matches = () => rows.querySelectorAll(":scope > tr.record").length;

  /** @param {number} enough */
  const run = async (enough) => {
    running = new AbortController();
    [stop.hidden, more.hidden] = [false, true];
    showOutdated(null);
    try {
      while (status.dataset.next && rows.children.length < enough) {
        const page = await load(status.dataset.next, running.signal);
        const step = page.getElementById("search");
        if (!step) return showOutdated(failureOf(page));
        rows.append(...page.querySelectorAll("#records > tr"));
        searched.replaceChildren(...(page.getElementById("searched")?.childNodes ?? []));
        found.textContent = matches() === 1 ? "1 match" : `${matches()} matches`;
        more.href = status.dataset.next = step.dataset.next ?? "";
      }
    } catch {
      if (!running.signal.aborted) showOutdated(NO_RESPONSE);
    } finally {
      const hadFocus = document.activeElement === stop;
      [stop.hidden, more.hidden] = [true, !status.dataset.next];
      if (hadFocus) more.focus();
    }
  };

  stop.addEventListener("click", () => running.abort());
  more.addEventListener("click", (event) => {
    event.preventDefault();
    run(rows.children.length + MATCHES_MAX);
    stop.focus();
  });
  run(MATCHES_MAX);
}

/**
 * Puts new records on top of `rows` as they arrive.
 * @param {string} url
 * @param {HTMLElement} rows
 */
function tail(url, rows) {
  const [state, pause] = ["tail-state", "pause"].map(byId);
  if (!state || !pause) return;
  /** @type {EventSource | null} */
  let source = null;

  /**
   * @param {string} text
   * @param {boolean} isLive
   */
  const show = (text, isLive) => {
    state.textContent = text;
    state.classList.toggle("pulse", isLive);
    pause.textContent = source ? "Pause" : "Resume";
  };

  /** @param {string} reason */
  const end = (reason) => {
    source?.close();
    source = null;
    show(reason, false);
  };

  const begin = () => {
    const events = (source = new EventSource(url));
    events.onopen = () => show("Live: new records appear on top.", true);
    events.onerror = () => (events.readyState === EventSource.CLOSED ? end("Disconnected.") : show("Reconnecting…", false));
    events.addEventListener("failure", (event) => end(JSON.parse(event.data).message));
    events.onmessage = (event) => {
      rows.insertAdjacentHTML("afterbegin", event.data);
      while (rows.children.length > TAIL_ROWS_MAX) rows.lastElementChild?.remove();
    };
  };

  pause.addEventListener("click", () => (source ? end("Paused. Records that arrive meanwhile are not shown.") : begin()));
  begin();
}

/**
 * Shows the whole record below its `row`, or hides it again.
 * @param {HTMLTableRowElement} row
 */
async function toggleRecord(row) {
  const [toggle, link] = [row.querySelector(".toggle"), row.querySelector(".offset a")];
  if (!toggle || !(link instanceof HTMLAnchorElement)) return;
  const wasOpen = toggle.ariaExpanded === "true";
  toggle.ariaExpanded = String(!wasOpen);
  if (wasOpen) return row.nextElementSibling?.remove();

  const opened = Object.assign(document.createElement("tr"), { className: "opened" });
  const cell = Object.assign(opened.insertCell(), { colSpan: row.cells.length, textContent: "Loading…" });
  row.after(opened);

  const view = new URLSearchParams(location.search).get("view");
  const page = await load(view ? `${link.href}?view=${encodeURIComponent(view)}` : link.href).catch(() => null);
  const record = page?.getElementById("record");
  cell.replaceChildren(...(record?.childNodes ?? [page ? failureOf(page) : NO_RESPONSE]));
}

/**
 * Adds `path` to the columns of this list, and keeps the rest of its address.
 * @param {string} path
 */
function addColumn(path) {
  const query = new URLSearchParams(location.search);
  const columns = query.get("columns");
  query.set("columns", columns ? `${columns},${path}` : path);
  location.search = query.toString();
}

/** @param {HTMLElement} rows */
function openRecords(rows) {
  rows.classList.add("openable");
  rows.addEventListener("click", (event) => {
    if (!(event.target instanceof Element)) return;
    const link = event.target.closest("a");
    const row = event.target.closest("tr.record");
    if (link?.dataset.column) {
      event.preventDefault();
      addColumn(link.dataset.column);
    } else if (!link && row instanceof HTMLTableRowElement && (event.target.matches(".toggle") || getSelection()?.isCollapsed)) {
      toggleRecord(row);
    }
  });
}

// A slash goes to the page's search field.
document.addEventListener("keydown", (event) => {
  const field = document.querySelector("input[type=search]");
  const isTyping = event.target instanceof Element && event.target.matches("input, textarea, select");
  if (event.key !== "/" || isTyping || !(field instanceof HTMLInputElement)) return;
  event.preventDefault();
  field.focus();
});

const [live, status, rows, tailSource] = [byId("live"), byId("search"), byId("records"), byId("tail")?.dataset.source];
if (live) refresh(live);
if (rows) openRecords(rows);
if (status && rows) search(status, rows);
if (tailSource && rows) tail(tailSource, rows);
