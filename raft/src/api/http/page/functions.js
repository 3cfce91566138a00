// Shows /v1/functions: the numbers of each function of a program with tables, and its newest failures.

const SHOWN_MS = 2000;
const UNSEEN_MS = 10000;
const ANSWER_MS = 5000;
const KINDS = ["command", "query", "workflow", "effect", "outcome", "timer"];
// A function has become slow if its newest calls take this many times as long as its earlier ones, and at least this long.
const SLOWER = 4;
const NOTICEABLE_US = 20000;
const NEWEST_CALLS = 3;
// From this time on, the node keeps a call as a slow one.
const SLOW_US = 100000;
const RECENT_MINUTES = 5;
// A queue is late from this age on. A workflow may wait for months.
const LATE_MS = { timer: 10000, outcome: 10000, effect: 60000 };
const CHART_MINUTES = [10, 20, 30, 60];

const sum = (minutes, name) => minutes.reduce((all, it) => all + it[name], 0);
const mean = (minutes) => sum(minutes, "total_us") / Math.max(1, sum(minutes, "calls"));
const longest = (minutes) => Math.max(0, ...minutes.map((it) => it.max_us));

// Returns the time of the newest calls. If they are much slower than the calls before, also `before_us` and the minute `since`.
function trend({ minutes, calls, total_us }) {
  let from = minutes.length;
  while (from > 0 && sum(minutes.slice(from), "calls") < NEWEST_CALLS) from--;
  const newest = minutes.slice(from);
  // One call that a busy machine has held up is no trend.
  const usual_us = (sum(newest, "total_us") - longest(newest)) / Math.max(1, sum(newest, "calls") - 1);
  const isFast = (us) => us * SLOWER <= usual_us;
  // The median ignores the minute of the change, which has calls of both kinds.
  const medianOfFirst = (length) => minutes.slice(0, length).map((it) => mean([it])).sort((a, b) => a - b)[(length - 1) >> 1];
  const begin = usual_us < NOTICEABLE_US ? 0 : minutes.findLastIndex((it, at) => isFast(mean([it])) && isFast(medianOfFirst(at + 1))) + 1;
  // After an hour, only the sums know of the fast calls.
  const olderCalls = calls - sum(minutes, "calls");
  const before_us = begin ? medianOfFirst(begin) : olderCalls > 0 ? (total_us - sum(minutes, "total_us")) / olderCalls : Infinity;
  const hasChanged = begin < minutes.length && usual_us >= NOTICEABLE_US && isFast(before_us);
  return { usual_us, ...(hasChanged && { before_us, now_us: mean(minutes.slice(Math.max(begin, from))), since: begin ? minutes[begin].minute : null }) };
}

// `look` says what this client may see, and `show` updates the tab. They can be called often.
export function startFunctions({ $, make, set, svg, ask, select, paced, show, table, terms, time, duration, millis, count, counted, overview }) {
  let numbers = null;
  // Why the last read has failed.
  let problem = null;
  let isKnown = false;
  let hasNoTables = false;
  let maySelect = null;

  const read = paced(async () => {
    try {
      const answer = await (await ask("v1/functions", { signal: AbortSignal.timeout(ANSWER_MS) })).json();
      // A token with limits can have `--call outrigger.sql`.
      maySelect ??= answer.may_see_details || (answer.limited && await select("SELECT 1").then(() => true, (error) => (error.status === 403 ? false : null)));
      [numbers, problem] = [{ ...answer, functions: answer.functions.map((it) => judged(it, answer.now_ms)) }, null];
      showLimits(answer);
      show("functions-count", numbers.functions.filter((it) => it.tone).length, (number) => [number > 0 && `${number} to check`]);
    } catch (error) {
      hasNoTables = error.status === 404;
      problem = error.status ? error.message : "the node does not answer";
    }
    isKnown = true;
  });

  function showLimits({ limited, may_see_details }) {
    $("limits").hidden = may_see_details;
    $("logout").hidden = !sessionStorage.getItem("token");
    $("limits-text").textContent = limited
      ? "This token is limited. The page shows only the commands and queries that it may call, with the calls of all clients, and without errors and statements."
      : "This token has the role monitor. The page shows numbers, but no errors, statements or data.";
  }

  // Adds the `signs` of trouble, the worst first, and the `rank` and `tone` of the worst.
  function judged(it, now_ms) {
    const { kind, minutes, queue } = it;
    const { usual_us, before_us, now_us, since } = trend(it);
    const recent = sum(minutes.filter(({ minute }) => minute > now_ms / 60000 - RECENT_MINUTES - 1), "failures");
    const from = since ? ` at ${time(since * 60000).slice(0, -3)}` : "";
    const all = [
      now_us && ["attention", `became slow${from}: ${millis(before_us)} → ${millis(now_us)}`],
      recent && ["failing", "failing"],
      queue?.failed && ["failing", `${count(queue.failed)} ${kind === "workflow" ? "failed or parked" : "kept as failed work"}`],
      queue?.waiting && queue.age_ms >= LATE_MS[kind] && ["attention", kind === "effect" ? "queue is old" : "overdue"],
      !now_us && kind !== "effect" && usual_us >= SLOW_US && ["attention", "slow"],
      !recent && sum(minutes, "failures") && ["", "failed earlier"],
      !now_us && usual_us < SLOW_US && it.slow && now_ms - it.slow.at_ms < 3600000 && ["", "a slow call"],
      minutes.length && [],
      [],
    ];
    const signs = all.filter((sign) => sign?.length);
    return { ...it, signs, tone: signs[0]?.[0] ?? "", rank: all.findIndex(Boolean), isSlower: Boolean(now_us), slower_us: now_us ?? 0 };
  }

  // A bar for each minute. Each layer is its class, and a function that returns its height in that minute.
  function chart(minutes, { first, length }, layers, describe) {
    const top = Math.max(1, ...minutes.map(layers[0][1]));
    const bars = minutes.filter((it) => it.minute >= first).map((it) => svg("g", {},
      svg("title", {}, `${time(it.minute * 60000).slice(0, -3)}: ${describe(it)}`),
      ...layers.filter(([, value]) => value(it)).map(([tone, value]) => {
        const height = Math.max(8, Math.round((100 * value(it)) / top));
        return svg("rect", { class: tone, x: it.minute - first + 0.1, y: 100 - height, width: 0.8, height });
      })));
    return svg("svg", { class: "chart", viewBox: `0 0 ${length} 100`, preserveAspectRatio: "none", "aria-hidden": true }, ...bars);
  }

  const callChart = (it, span) => chart(it.minutes, span, [["", (one) => one.calls], ["failing", (one) => one.failures]],
    (one) => `${counted(one.calls, "call")}, ${count(one.refusals)} refused, ${count(one.failures)} failed`);
  const timeChart = (it, span) => chart(it.minutes, span, [[it.isSlower ? "attention" : "plain", (one) => mean([one])]],
    (one) => `mean ${millis(mean([one]))}, longest ${millis(one.max_us)}`);

  function queueText({ kind, queue }) {
    if (!queue?.waiting) return null;
    const [state, age] = { effect: ["waiting", "oldest"], workflow: ["running", "oldest"] }[kind] ?? ["planned", "overdue by"];
    return `${count(queue.waiting)} ${state}${queue.age_ms >= 1000 ? `, ${age} ${duration(queue.age_ms)}` : ""}`;
  }

  function slowCall({ at_ms, took_us, statements, statement }) {
    const head = make("h3", "", `The newest slow call took ${millis(took_us)}`, make("small", "", ` at ${time(at_ms)}, with ${counted(statements, "statement")}`));
    if (!statement) return [head, make("p", "quiet", statements ? "No single statement took 10 ms." : "The time went into the program's own code, and not into SQL.")];
    const scans = (line) => /^\s*(SCAN (?!CONSTANT)(?!.*VIRTUAL TABLE)|.*AUTOMATIC|USE TEMP B-TREE)/.test(line);
    const plan = statement.plan.map((line) => make("span", scans(line) ? "tone attention strong" : "", `${line}\n`));
    return [head, terms([
      ["Statement", make("pre", "", statement.sql)],
      ["Its time", `${millis(statement.took_us)}${statement.times > 1 ? `, in ${count(statement.times)} runs` : ""}`],
      ["Its plan", plan.length && make("pre", "", ...plan)],
      ["Hint", statement.plan.some(scans) && "The bold lines of the plan read or sort many rows, so their time grows with the table. An index often helps."],
    ])];
  }

  function failure(it) {
    const head = make("h3", "", "The newest failure", make("small", "", ` at ${time(it.at_ms)} on ${it.node}, ${counted(it.count, "time")} so far`));
    return [head, it.traceback?.includes(it.error) ? null : make("pre", "tone failing", it.error), it.traceback ? make("pre", "traceback", it.traceback) : null];
  }

  const failures = () => numbers?.failures ?? [];

  function details(it) {
    const lifetime = `Since the nodes have started: ${counted(it.calls, "call")}, ${count(it.refusals)} refused, ${count(it.failures)} failed`;
    const isQuiet = numbers.may_see_details && !numbers.silent.length && !it.slow && it.kind !== "effect" && it.calls > 0;
    return [
      ...(it.slow ? slowCall(it.slow) : []),
      ...failures().filter(({ kind, name }) => kind === it.kind && name === it.name).slice(0, 1).flatMap(failure),
      make("p", "quiet", `${lifetime}${it.calls ? `, ${millis(it.total_us / it.calls)} on average` : ""}.${isQuiet ? ` No call took ${millis(SLOW_US)}.` : ""}`),
    ];
  }

  function functionRows() {
    const { functions, now_ms } = numbers;
    const [all, last] = [functions.flatMap((it) => it.minutes), Math.floor(now_ms / 60000)];
    // A young cluster would fill only the right edge of a chart of an hour.
    const length = CHART_MINUTES.find((minutes) => all.every((it) => it.minute > last - minutes)) ?? CHART_MINUTES.at(-1);
    const span = { first: last - length + 1, length };
    const total = (name, tone) => (it) => (sum(it.minutes, name) ? make("span", tone, count(sum(it.minutes, name))) : make("span", "none", "0"));
    const took = (measure) => (it) => (it.minutes.length ? millis(measure(it.minutes)) : null);
    const title = (it) => make("span", "title", make("code", "name", it.name), make("span", "quiet", it.kind),
      ...it.signs.map(([tone, text]) => make("span", `badge ${tone || "plain"}`, text)));
    const sorted = functions.toSorted((a, b) => a.rank - b.rank || b.slower_us - a.slower_us || KINDS.indexOf(a.kind) - KINDS.indexOf(b.kind) || a.name.localeCompare(b.name));
    const sums = `${counted(sum(all, "calls"), "call")}, ${count(sum(all, "refusals"))} refused, ${count(sum(all, "failures"))} failed`;
    return [make("h2", "", "The last hour ", make("small", "", sums)), ...table(sorted, [
      ["Function", "lead", title],
      ["Calls", "number named", total("calls", "")],
      ["Refused", "number named", total("refusals", "")],
      ["Failed", "number named", total("failures", "tone failing")],
      [`Calls, last ${length} min`, "picture", (it) => (it.minutes.length ? callChart(it, span) : null)],
      ["Mean", "number named", took(mean)],
      ["Longest", "number named", took(longest)],
      [`Time, last ${length} min`, "picture", (it) => (it.minutes.length ? timeChart(it, span) : null)],
      ["Queue", "named queue", queueText],
    ], {
      tone: (it) => it.tone && `marked ${it.tone}`,
      ifEmpty: numbers.limited ? "This token may call no function of the program." : "The program has no functions.",
      key: (it) => `function ${it.kind} ${it.name}`,
      more: details,
    })];
  }

  function failureRows(rows) {
    if (!rows) return [];
    // The node keeps one failure for each function and class of error, and replaces its text with the newest one.
    const key = (it) => `failure ${it.kind} ${it.name} ${it.error.split(":")[0]}`;
    return [make("h2", "", "The newest failures"), ...table(rows, [
      ["Time", "quiet", (it) => time(it.at_ms)],
      ["Function", "", (it) => make("span", "title unbroken", make("code", "name", it.name), make("span", "quiet", it.kind))],
      ["Error", "text line tone", (it) => it.error],
      ["Times", "number named", (it) => count(it.count)],
    ], { tone: () => "failing", ifEmpty: "The nodes know of no recent failure.", key, more: failure, few: "failures" })];
  }

  function notes([reason, silent, warnings]) {
    return [
      reason && `These numbers are from ${time(numbers.now_ms)}, because ${reason}.`,
      silent.length && `The calls on ${silent.join(", ")} are missing from these numbers, because a node does not answer.`,
      ...warnings,
    ].filter(Boolean).map((text) => make("p", "note attention", text));
  }

  return {
    // An upgrade can bring tables, and the program may still be starting.
    look(isShown) {
      read(true, isShown || !(numbers || hasNoTables) ? SHOWN_MS : UNSEEN_MS);
      return { isKnown, hasTables: Boolean(numbers), maySelect };
    },
    show() {
      const { status, effects } = overview().machine.effects ?? {};
      // An effect that fails has its row and its traceback here already.
      const warnings = status?.warnings.filter((text) => !effects.some((it) => it.error && text.includes(it.summary.id))) ?? [];
      show("function-notes", [problem, numbers.silent, warnings], notes);
      show("function-rows", numbers.now_ms, functionRows);
      show("failure-rows", numbers.may_see_details && failures(), failureRows);
    },
    names: (kind) => numbers.functions.filter((it) => it.kind === kind).map((it) => it.name),
    failures,
  };
}
