// Shows /v1/overview. All text of users enters the page through `make`, as text and never as markup.

import { startEntries } from "./entries.js";
import { startKeys } from "./keys.js";
import { startProgram } from "./program.js";

const POLL_MS = 250;
const SILENCE_MS = 2500;

const $ = (id) => document.getElementById(id);
let overview = null;
const shown = new Map();

function make(tag, className, ...children) {
  const element = document.createElement(tag);
  if (className) element.className = className;
  element.append(...children.filter((child) => child != null));
  return element;
}

// Throws an error with the node's reason, and its `status`.
async function ask(path, options = {}) {
  const token = sessionStorage.getItem("token");
  const headers = token ? { authorization: `Bearer ${token}` } : {};
  const response = await fetch(path, { ...options, headers });
  // 202 is a problem document, too: the command is not applied yet.
  if (response.status === 200 || response.status === 204) return response;
  const problem = await response.json().catch(() => ({ detail: response.statusText }));
  throw Object.assign(new Error(problem.detail), { status: response.status, outcome: problem.outcome });
}

// Leaves an element alone while its data is the same, so that a selection stays.
function show(id, data, draw) {
  const text = JSON.stringify(data);
  if (shown.get(id) !== text) $(id).replaceChildren(...draw(data));
  shown.set(id, text);
}

const count = (number) => number.toLocaleString("en");
const millis = (us) => `${(us / 1000).toFixed(us < 10000 ? 1 : 0)} ms`;

function time(ms) {
  const [day, clock] = new Date(Math.min(ms, 253402300799000)).toISOString().slice(0, 19).split("T");
  return Math.abs(overview.now_ms - ms) < 12 * 3600 * 1000 ? clock : `${day} ${clock}`;
}

function size(bytes) {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(bytes, 1)) / 10));
  return power ? `${(bytes / 1024 ** power).toFixed(1)} ${"KMGT"[power - 1]}iB` : `${bytes} bytes`;
}

// Each column is its head, its class, and a function that returns the cell of a row.
function table(rows, columns, tone, ifEmpty) {
  if (!rows.length) return ifEmpty ? [make("p", "quiet", ifEmpty)] : [];
  const heads = make("tr", "", ...columns.map(([head]) => make("th", "", head)));
  const line = (row) => make("tr", tone(row), ...columns.map(([, kind, cell]) => make("td", kind, cell(row))));
  return [make("table", "", make("thead", "", heads), make("tbody", "", ...rows.map(line)))];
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
  const svg = (tag, attributes) => {
    const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
    for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
    return element;
  };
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
  return rows.filter(([, text]) => text).flatMap(([name, text]) => [make("dt", "", name), make("dd", "", text)]);
}

function matching(rows, id) {
  const wanted = $(id).value.toLowerCase();
  return rows.filter((row) => Object.values(row).join(" ").toLowerCase().includes(wanted));
}

function draw() {
  const isKv = overview?.machine.kind === "kv";
  const tabs = ["commands", "entries", "machine", "log", "keys", "work", "tables"];
  const exists = { keys: isKv, work: Boolean(overview?.machine.effects), tables: Boolean(overview) && !isKv && program.hasTables() };
  const tab = tabs.find((name) => location.hash === `#${name}` && exists[name] !== false) ?? "commands";
  for (const name of tabs) $(`tab-${name}`).hidden = name !== tab;
  for (const link of document.querySelectorAll("nav a")) link.ariaCurrent = link.hash === `#${tab}` ? "page" : null;
  if (!overview) return;
  for (const [name, isThere] of Object.entries(exists)) $(`to-${name}`).hidden = !isThere;
  $("query").hidden = isKv;
  ({ keys: listKeysOnce, entries: listEntriesOnce, work: program.showWork, tables: program.showTables })[tab]?.();

  const cards = overview.nodes.map(({ disk_free_bytes: free, ...node }) => ({ ...node, free: free != null && size(free) }));
  show("nodes", cards, (nodes) => nodes.map(nodeCard));
  show("curves", overview.seconds, curves);
  show("facts", { machine: { ...overview.machine, effects: overview.machine.effects && { status: overview.machine.effects.status } }, backups: overview.backups }, facts);
  const commands = matching(overview.commands, "search").filter((row) => !$("only-failed").checked || row.outcome !== "applied");
  show("command-rows", commands, (rows) => table(rows, [
    ["Time", "quiet", (row) => time(row.at_ms)],
    ["Outcome", "tone", (row) => row.outcome],
    ["Command", "text", (row) => row.command],
    ["Result or reason", "text tone", (row) => row.answer || null],
    ["Entry", "quiet", (row) => row.index],
    ["Client", "quiet", (row) => `${row.client} → ${row.node}`],
    ["Took", "quiet", (row) => millis(row.took_us)],
  ], (row) => row.outcome, "No such command since the nodes have started."));
  show("effect-rows", overview.machine.effects?.effects ?? [], (rows) => table(rows, [
    ["Effect", "", (row) => row.summary.name],
    ["Id", "quiet", (row) => row.summary.id],
    ["Since", "quiet", (row) => time(row.summary.time_ms)],
    ["Attempts", "quiet", (row) => row.attempts],
    ["Data", "text", (row) => row.summary.data],
    ["Last error", "text tone", (row) => row.error],
  ], () => "failing"));
  show("log-rows", matching(overview.log, "log-search"), (rows) => table(rows, [
    ["Time", "quiet", (row) => time(row.at_ms)],
    ["Node", "", (row) => row.node],
    ["Level", "tone", (row) => row.level],
    ["Line of raft", "text", (row) => row.text],
  ], (row) => row.level, "No such line."));
}

// Old data must not look like news.
function announce(tone, text, isStale) {
  $("headline").className = tone;
  show("headline", text, () => [text]);
  document.title = `${{ well: "", attention: "⚠ ", failing: "✖ " }[tone]}Outrigger ${overview?.asked ?? ""}`;
  for (const id of ["nodes", "curves"]) $(id).classList.toggle("stale", isStale);
}

function otherPages(nodes) {
  const link = (node) => Object.assign(make("a", "", node.name), { href: `${location.protocol}//${node.http_address}/` });
  return ["The other nodes have this page, too:", ...nodes.flatMap((node) => [" ", link(node)])];
}

async function poll() {
  const isPaused = () => $("pause").ariaPressed === "true";
  if (!isPaused()) {
    try {
      const answer = await (await ask("v1/overview", { signal: AbortSignal.timeout(SILENCE_MS) })).json();
      if (!isPaused()) {
        overview = answer;
        $("login").hidden = $("elsewhere").hidden = true;
        $("live").hidden = false;
        show("asked", overview.asked, (name) => [`asking ${name}`]);
        announce(overview.verdict, overview.headline, false);
        draw();
      }
    } catch (error) {
      const isDenied = error.status === 401;
      // Without HTTPS, a token would be readable on its way.
      $("login").hidden = !isDenied || location.protocol !== "https:";
      if (isDenied) $("live").hidden = true;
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
  $("token").value = "";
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
const listKeysOnce = startKeys({ $, make, ask, onSubmit });
const listEntriesOnce = startEntries({ $, ask, table, time, onSubmit });
const program = startProgram({ $, make, ask, show, table, time, count, onSubmit });
poll();
