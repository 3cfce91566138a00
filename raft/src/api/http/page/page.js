// Shows /v1/overview. All text of users enters the page through `make`, as text and never as markup.

import { startEntries } from "./entries.js";
import { startFunctions } from "./functions.js";
import { startKeys } from "./keys.js";
import { startProgram } from "./program.js";
import { startWorkflows } from "./workflows.js";

const POLL_MS = 250;
const SILENCE_MS = 2500;
const REPEATED_MS = 10000;
const FEW_ROWS = 15;
// The pause after a read is at least this many times as long as the read, so that the page is no load for a busy node.
const REST_FACTOR = 10;

const $ = (id) => document.getElementById(id);
const isPaused = () => $("pause").ariaPressed === "true";
let overview = null;
// What each element shows, by its id.
const shown = new Map();
// The keys of the rows and lists that the reader has opened.
const opened = new Set();
// When the leader has last given each warning about the program.
const programWarnings = new Map();
let heldCommands = [];
let clusterState = null;

function make(tag, className, ...children) {
  const element = document.createElement(tag);
  if (className) element.className = className;
  element.append(...children.filter((child) => child != null && child !== false));
  return element;
}

function set(element, attributes) {
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  return element;
}

function svg(tag, attributes, ...children) {
  const element = set(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes);
  element.append(...children);
  return element;
}

// Throws an error with the node's reason, and its `status`.
async function ask(path, options = {}) {
  const token = sessionStorage.getItem("token");
  const headers = token ? { authorization: `Bearer ${token}` } : {};
  const response = await fetch(path, { ...options, headers });
  // A proxy can show its own page with the status 200. The result of a command or a query has an index.
  const isOfNode = options.method !== "POST" || response.headers.has("outrigger-index");
  if (response.status === 200 && isOfNode) return response;
  const foreign = { detail: `status ${response.status}, not from Outrigger`, outcome: "unknown" };
  const problem = await response.json().then((it) => (it?.outcome ? it : foreign), () => foreign);
  throw Object.assign(new Error(problem.detail), { status: response.status, outcome: problem.outcome });
}

// Returns the columns and rows of a statement that only reads.
async function select(sql, values = []) {
  try {
    return await (await ask("v1/query", { method: "POST", body: `outrigger.sql ${JSON.stringify({ sql, values })}` })).json();
  } catch (error) {
    if (error.message.startsWith("{")) error.message = JSON.parse(error.message).detail ?? error.message;
    throw error;
  }
}

// Returns a function that can be called often. It calls `read` at once for a new wish, and otherwise after a pause, while somebody can see the page.
// `read` never throws. It returns true if its time was work for the node, and not a wait for a leader or a peer.
function paced(read) {
  let [last, endedAt, tookMs, isBusy] = [null, 0, 0, false];
  return async (wish, pauseMs) => {
    const [text, began] = [JSON.stringify(wish), performance.now()];
    const isDue = !document.hidden && !isPaused() && began - endedAt >= Math.max(pauseMs, REST_FACTOR * tookMs);
    if (isBusy || (text === last && !isDue)) return;
    [last, isBusy] = [text, true];
    const hasCost = await read(wish);
    endedAt = performance.now();
    [tookMs, isBusy] = [hasCost ? endedAt - began : 0, false];
    draw();
  };
}

// Changes only what differs, so that the focus, a selection and a click survive new numbers. Listeners are not copied.
function patch(parent, children) {
  const old = [...parent.childNodes];
  const keyed = new Map(old.map((node) => [node.dataset?.key, node]));
  const plain = old.filter((node) => !node.dataset?.key);
  const wanted = children.map((node) => {
    const twin = node.dataset?.key ? keyed.get(node.dataset.key) : plain.shift();
    keyed.delete(node.dataset?.key);
    if (twin?.nodeName !== node.nodeName) return node;
    if (twin.isEqualNode(node)) return twin;
    if (node instanceof Text) return node;
    for (const name of twin.getAttributeNames()) if (!node.hasAttribute(name)) twin.removeAttribute(name);
    for (const { name, value } of node.attributes) twin.setAttribute(name, value);
    patch(twin, [...node.childNodes]);
    return twin;
  });
  const kept = new Set(wanted);
  for (const node of old) if (!kept.has(node)) node.remove();
  wanted.forEach((node, at) => {
    // A node that is moved loses the focus, so the nodes before it make way instead.
    while (node.contains(document.activeElement) && parent.childNodes[at] !== node) parent.append(parent.childNodes[at]);
    if (parent.childNodes[at] !== node) parent.insertBefore(node, parent.childNodes[at] ?? null);
  });
}

// Draws only if the data has changed.
function show(id, data, draw) {
  const text = JSON.stringify(data);
  if (shown.get(id)?.text === text) return;
  const redraw = () => patch($(id), [...make("div", "", ...draw(data)).childNodes]);
  shown.set(id, { text, redraw });
  redraw();
}

const count = (number) => number.toLocaleString("en");
const counted = (number, noun) => `${count(number)} ${noun}${number === 1 ? "" : "s"}`;
const millis = (us) => (us < 999500 ? `${(us / 1000).toFixed(us < 9950 ? 1 : 0)} ms` : duration(us / 1000));

function duration(ms) {
  const units = [[86400000, "days"], [3600000, "h"], [60000, "min"]];
  const [length, unit] = units.find(([length]) => ms >= 2 * length) ?? (ms < 999 ? [1, "ms"] : [1000, "s"]);
  return `${(Math.max(0, ms) / length).toFixed(unit === "s" && ms < 9950 ? 1 : 0)} ${unit}`;
}

function time(ms) {
  const [day, clock] = new Date(Math.min(ms, 253402300799000)).toISOString().slice(0, 19).split("T");
  return Math.abs(overview.now_ms - ms) < 12 * 3600 * 1000 ? clock : `${day} ${clock}`;
}

function size(bytes) {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(bytes, 1)) / 10));
  return power ? `${(bytes / 1024 ** power).toFixed(1)} ${"KMGT"[power - 1]}iB` : `${bytes} bytes`;
}

// Leaves out the names that have no value.
function terms(pairs) {
  return make("dl", "", ...pairs.filter(([, value]) => value).flatMap(([name, value]) => [make("dt", "", name), make("dd", "", value)]));
}

// Each column is its head, its class, and a function that returns the cell of a row.
// With `more`, a click on a row shows what that function returns. `key` tells the row from all others on the page.
// With `few`, which is the key of the list, a long list shows only its first rows until the reader asks for all.
function table(rows, columns, { tone = () => "", ifEmpty, key, more, few } = {}) {
  if (!rows.length) return ifEmpty ? [make("p", "quiet", ifEmpty)] : [];
  const heads = make("tr", "", ...columns.map(([head, kind]) => make("th", kind, head)));
  const lines = (few && !opened.has(few) ? rows.slice(0, FEW_ROWS) : rows).flatMap((row) => {
    const cells = columns.map(([head, kind, cell]) => set(make("td", kind, cell(row)), typeof head === "string" ? { "data-head": head } : {}));
    const line = set(make("tr", tone(row), ...cells), key ? { "data-key": key(row) } : {});
    if (!more) return [line];
    const isOpen = opened.has(key(row));
    cells[0].prepend(set(make("button", "opener"), { "aria-label": "Details", "aria-expanded": isOpen }));
    set(line, { "data-opens": key(row) });
    if (!isOpen) return [line];
    return [line, set(make("tr", "more", set(make("td", "", ...more(row)), { colspan: columns.length })), { "data-key": `more ${key(row)}` })];
  });
  const rest = few && rows.length > FEW_ROWS && set(make("button", "rest", opened.has(few) ? "Show fewer" : `Show all ${count(rows.length)}`), { "data-opens": few });
  return [make("div", "sheet", make("table", "", make("thead", "", heads), make("tbody", "", ...lines))), rest];
}

function nodeCard(node) {
  const tone = node.failure ? "failing" : node.warnings.length ? "attention" : "well";
  const facts = [
    node.lag != null && `lag ${count(node.lag)}`,
    node.version && `term ${node.term} · release ${node.version}`,
    node.program && `program ${node.program}`,
    node.free && `${node.free} free`,
  ];
  const problems = [node.failure, ...node.warnings].filter(Boolean);
  return make("article", tone,
    make("h2", "", node.name, make("span", "tone", node.role)),
    make("p", "quiet", facts.filter(Boolean).join(" · ")),
    ...problems.map((text) => make("p", "tone", text)));
}

// Each line is its class, and a value for each second.
function curve(title, now, legend, lines) {
  const top = Math.max(1, ...lines.flatMap(([, values]) => values));
  const picture = svg("svg", { viewBox: "0 -3 59 106", preserveAspectRatio: "none", "aria-hidden": true });
  for (const [tone, values] of lines.filter(([, values]) => values.some(Boolean))) {
    const points = values.map((value, x) => `${x},${100 - (100 * value) / top}`).join(" ");
    picture.append(svg("polyline", { class: tone, points }));
  }
  return make("article", "", make("h2", "", title, make("span", "", now)), picture, make("p", "quiet", legend));
}

function curves(seconds) {
  const [writes, failures, slowest] = ["writes", "failures", "max_us"].map((name) => seconds.map((it) => it[name]));
  const means = seconds.map((it) => it.total_us / Math.max(1, it.writes + it.failures));
  const failed = count(failures.reduce((sum, more) => sum + more, 0));
  return [
    curve("Writes per second", count(writes.at(-1)),
      `Last minute: at most ${count(Math.max(...writes))}; ${failed} not applied`,
      [["failing", failures], ["", writes]]),
    curve("Mean time of a write", means.at(-1) ? millis(means.at(-1)) : "–",
      `Last minute: at most ${millis(Math.max(...means))}; slowest write ${millis(Math.max(...slowest))}`,
      [["", means]]),
  ];
}

function facts({ machine, backups }) {
  const { kind, state, version, last_error, next_timer_ms, effects, size: stored, quota_bytes } = machine;
  const dated = (event) => event && `${time(event[0])}, ${event[1]}`;
  const quota = quota_bytes ? ` of a quota of ${size(quota_bytes)}` : "";
  const rows = [
    ["Type", kind === "kv" ? "key-value store" : kind],
    ["State", state],
    ["Version", version],
    ["Size", kind === "kv" && (stored ? `${count(stored.keys)} keys, ${size(stored.bytes)}${quota}` : "being counted")],
    ["Next timer", effects && (next_timer_ms ? time(next_timer_ms) : "none")],
    ["Effects", effects && `${count(effects.status.waiting)} waiting${effects.status.is_held ? ", held" : ""}`],
    ["Last error", dated(last_error) ?? "none"],
    ["Last good backup", dated(backups.good) ?? "none is known to work"],
    ["Failed backup", dated(backups.failed)],
  ];
  return [terms(rows)];
}

function matching(rows, id) {
  const wanted = $(id).value.toLowerCase();
  return rows.filter((row) => Object.values(row).join(" ").toLowerCase().includes(wanted));
}

function showCommands() {
  const key = (row) => `command ${row.node} ${row.at_ms} ${row.index} ${row.took_us}`;
  const filtered = (rows) => matching(rows, "search").filter((row) => !$("only-failed").checked || row.outcome !== "applied");
  // Under load, newer commands would push the open one out of the list within a second.
  const isHeld = filtered(heldCommands).some((row) => opened.has(key(row)));
  if (!isHeld) heldCommands = overview.commands;
  $("command-news").hidden = !isHeld;
  const more = (row) => [terms([
    ["Command", make("pre", "", row.command)],
    [row.outcome === "applied" ? "Result" : "Reason", row.answer && make("pre", "", row.answer)],
    ["Outcome", `${row.outcome}, after ${millis(row.took_us)}`],
    ["Entry", row.index],
    ["Client", `${row.client} → ${row.node}`],
  ])];
  show("command-rows", filtered(heldCommands), (rows) => table(rows, [
    ["Time", "quiet", (row) => time(row.at_ms)],
    ["Outcome", "tone", (row) => row.outcome],
    ["Command", "text line", (row) => row.command],
    ["Result or reason", "text line tone wide", (row) => row.answer || null],
    ["Took", "quiet number wide", (row) => millis(row.took_us)],
  ], { tone: (row) => row.outcome, ifEmpty: "No such command since the nodes have started.", key, more, few: "commands" }));
}

function showMachine() {
  const { machine, backups } = overview;
  $("query").hidden = machine.kind === "kv";
  show("facts", { machine: { ...machine, effects: machine.effects && { status: machine.effects.status } }, backups }, facts);
  show("effect-rows", machine.effects?.effects ?? [], (rows) => table(rows, [
    ["Effect", "", (row) => row.summary.name],
    ["Id", "quiet", (row) => row.summary.id],
    ["Since", "quiet", (row) => time(row.summary.time_ms)],
    ["Attempts", "quiet named", (row) => row.attempts],
    ["Data", "text", (row) => row.summary.data],
    ["Last error", "text tone", (row) => row.error],
  ], { tone: () => "failing", few: "effects" }));
}

function showLog() {
  show("log-rows", matching(overview.log, "log-search"), (rows) => table(rows, [
    ["Time", "quiet", (row) => time(row.at_ms)],
    ["Node", "", (row) => row.node],
    ["Level", "tone", (row) => row.level],
    ["Line of raft", "text", (row) => row.text],
  ], { tone: (row) => row.level, ifEmpty: "No such line." }));
}

function draw() {
  if (!overview) return;
  const isKv = overview.machine.kind === "kv";
  const [wanted, wish] = location.hash.slice(1).split("?");
  const { isKnown, hasTables, maySelect } = isKv ? { isKnown: true } : functions.look(!$("tab-functions").hidden);
  const seesAll = !overview.hides_data;
  if (isKnown && !hasTables) {
    $("limits").hidden = seesAll;
    $("logout").hidden = !sessionStorage.getItem("token");
    $("limits-text").textContent = "This client may not read the commands, the log, the effects and the errors.";
  }
  // Whether each tab exists, and what draws it. The page begins with the first one that exists.
  const tabs = Object.entries({
    functions: [hasTables, () => {
      functions.show();
      if (maySelect) workflows.showStuck();
    }],
    workflows: [maySelect, () => workflows.show(new URLSearchParams(wish).get("id"))],
    tables: [maySelect, program.showTables],
    commands: [seesAll, showCommands],
    entries: [seesAll, listEntriesOnce],
    machine: [true, showMachine],
    work: [overview.machine.effects, program.showWork],
    keys: [isKv, listKeysOnce],
    log: [seesAll, showLog],
  });
  const existing = tabs.filter(([, [exists]]) => exists);
  const [tab, [, showTab]] = existing.find(([name]) => name === wanted) ?? existing[0];
  for (const [name, [exists]] of tabs) {
    $(`tab-${name}`).hidden = name !== tab;
    $(`to-${name}`).hidden = !exists;
    $(`to-${name}`).ariaCurrent = name === tab ? "page" : null;
  }
  $("live").hidden = !isKnown;
  if (isKnown) showTab();
}

// Each node repeats the leader's warnings about failed work and effects, some seconds late. They are no fault of a node.
function withoutWarningsOfProgram({ nodes, machine, now_ms }) {
  for (const text of machine.effects?.status.warnings ?? []) programWarnings.set(text, now_ms);
  for (const [text, seen_ms] of programWarnings) if (now_ms - seen_ms > REPEATED_MS) programWarnings.delete(text);
  return nodes.map((node) => ({ ...node, warnings: node.warnings.filter((text) => !programWarnings.has(text)) }));
}

function showCluster() {
  const { seconds, machine } = overview;
  const { isKnown, hasTables } = machine.kind === "kv" ? { isKnown: true } : functions.look(false);
  // The tab Functions shows the trouble of a program with tables.
  const nodes = hasTables || !isKnown ? withoutWarningsOfProgram(overview) : overview.nodes;
  const unwell = nodes.filter((node) => node.failure || node.warnings.length).map((node) => node.name).join(", ");
  const isJudgedHere = overview.verdict === "attention" && programWarnings.size > 0;
  const verdict = isJudgedHere && !unwell ? "well" : overview.verdict;
  const headline = isJudgedHere ? overview.headline.replace(/\. Look at .*/, () => unwell && `. Look at ${unwell}`) : overview.headline;
  announce(verdict, headline, false, overview.verdict);
  // Between two changes, the reader decides whether the cluster is open.
  const state = verdict !== "well" ? verdict : isKnown && !hasTables ? "open" : "closed";
  if (state !== clusterState) $("cluster").open = state !== "closed";
  clusterState = state;
  show("asked", overview.asked, (name) => [`asking ${name}`]);
  show("pulse", `${counted(nodes.length, "node")} · ${counted(seconds.at(-1)?.writes ?? 0, "write")}/s`, (text) => [text]);
  const cards = nodes.map(({ disk_free_bytes: free, ...node }) => ({ ...node, free: free != null && size(free) }));
  show("nodes", cards, (rows) => rows.map(nodeCard));
  show("curves", seconds, curves);
}

// Old data must not look like news.
function announce(tone, text, isStale, toneOfTitle = tone) {
  $("headline").className = $("cluster").className = tone;
  show("headline", text, () => [text]);
  document.title = `${{ well: "", attention: "⚠ ", failing: "✖ " }[toneOfTitle]}Outrigger ${overview?.asked ?? ""}`;
  for (const id of ["nodes", "curves", "pulse"]) $(id).classList.toggle("stale", isStale);
  $("live").classList.toggle("stale", isStale && !isPaused());
}

function otherPages(nodes) {
  const link = (node) => Object.assign(make("a", "", node.name), { href: `${location.protocol}//${node.http_address}/` });
  return ["The other nodes have this page, too:", ...nodes.flatMap((node) => [" ", link(node)])];
}

// Nothing stays on the screen after a token has expired or was revoked.
function forget() {
  [overview, clusterState] = [null, null];
  $("live").hidden = true;
  for (const id of ["nodes", "curves", "pulse"]) show(id, null, () => []);
}

async function poll() {
  if (!isPaused()) {
    try {
      const answer = await (await ask("v1/overview", { signal: AbortSignal.timeout(SILENCE_MS) })).json();
      if (!isPaused()) {
        overview = answer;
        $("login").hidden = $("elsewhere").hidden = true;
        draw();
        showCluster();
      }
    } catch (error) {
      const isDenied = error.status === 401;
      // Without HTTPS, a token would be readable on its way.
      $("login").hidden = !isDenied || location.protocol !== "https:";
      if (isDenied) forget();
      const others = overview?.nodes.filter((node) => node.name !== overview.asked) ?? [];
      $("elsewhere").hidden = isDenied || !others.length;
      show("elsewhere", others, otherPages);
      const silence = `${overview?.asked ?? "The node"} does not answer${overview ? ` since ${time(overview.now_ms)}` : ""}`;
      announce("failing", !$("login").hidden ? "This node needs a valid token" : error.status ? error.message : silence, true);
    }
  }
  // The title of a hidden tab must stay true.
  setTimeout(poll, document.hidden ? SILENCE_MS : POLL_MS);
}

function onSubmit(id, act) {
  $(id).addEventListener("submit", (event) => {
    event.preventDefault();
    act();
  });
}

onSubmit("login", () => {
  sessionStorage.setItem("token", $("token").value.replace(/[^!-~]/g, ""));
  // The new token may see less than what the page has read so far.
  location.reload();
});
$("logout").addEventListener("click", () => {
  sessionStorage.removeItem("token");
  location.reload();
});
onSubmit("query", async () => {
  const answer = ask("v1/query", { method: "POST", body: $("query-text").value }).then((it) => it.text());
  const text = await answer.catch((error) => error.message);
  $("query-answer").textContent = text.length > 100000 ? `${text.slice(0, 100000)}…` : text || "(an empty answer)";
});
$("pause").addEventListener("click", () => {
  const pauses = $("pause").ariaPressed !== "true";
  $("pause").ariaPressed = String(pauses);
  if (pauses) announce("attention", "Paused: this page shows the past", true);
});
for (const id of ["search", "only-failed", "log-search"]) $(id).addEventListener("input", draw);
addEventListener("hashchange", draw);
document.addEventListener("click", ({ target }) => {
  const opener = target.closest("[data-opens]");
  // A drag that selects text is no click.
  if (!opener || target.closest("a") || (!target.closest("button") && getSelection().containsNode(opener, true) && String(getSelection()))) return;
  if (!opened.delete(opener.dataset.opens)) opened.add(opener.dataset.opens);
  shown.get(opener.closest("[id]").id).redraw();
  draw();
});

const tools = { $, make, set, svg, ask, select, paced, show, table, terms, opened, time, duration, millis, count, counted, onSubmit, draw, overview: () => overview };
const listKeysOnce = startKeys(tools);
const listEntriesOnce = startEntries(tools);
const program = startProgram(tools);
const functions = startFunctions(tools);
const workflows = startWorkflows(tools, functions);
poll();
