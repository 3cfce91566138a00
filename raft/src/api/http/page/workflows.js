// Lists the workflows of a program with tables, and shows the steps of one on a line of time. It reads the node's own tables with SQL.

const POLL_MS = 2000;
const FIRST_ROWS = 10;
const MOST_ROWS = 200;
const NOTED_ROWS = 3;
// An effect keeps failing from this attempt on.
const STUCK_ATTEMPTS = 3;
// An answer has a limit, so steps are read so many at a time, and values up to so many characters.
const PAGE_STEPS = 100;
const READ_CHARS = 1000;
const ENDED = ["done", "refused", "cancelled", "dropped"];
const STATES = ["running", "failed", "parked", ...ENDED];
const TONES = { running: "busy", failed: "failing", parked: "attention", done: "well" };

const cut = (text) => `iif(length(${text}) > ${READ_CHARS}, substr(${text}, 1, ${READ_CHARS}) || '…', ${text})`;
// A larger number would not be a plain number in JSON.
const DUE = "(SELECT min(min(at_ms), 253402300799000) FROM outrigger_work t WHERE t.workflow = s.workflow AND t.step = s.number) AS due_ms";

// Each list takes its ids from the index of (state, moved), so that it reads only its own rows however many workflows there are.
// `moved` is the entry at which a workflow was last woken.
const inState = (state, filter, order, limit) =>
  `SELECT * FROM (SELECT id, moved, NULL AS step FROM outrigger_workflows WHERE state = '${state}' AND ${filter} ORDER BY moved ${order} LIMIT ${limit})`;
// ?3 has the positions of the effects that keep failing. Only the leader's memory knows of attempts.
const atFailingEffect = (filter) => `SELECT id, moved, min(step) AS step FROM (
  SELECT w.id, w.name, moved, e.step FROM json_each(?3) j
  CROSS JOIN outrigger_effects e ON e.entry = j.value ->> 0 AND e.number = j.value ->> 1
  CROSS JOIN outrigger_workflows w ON w.id = e.workflow WHERE state = 'running') WHERE ${filter} GROUP BY id`;
// Adds to each workflow the step that it waits for.
const described = (ids, order, limit) => `SELECT w.id, w.name, state, started_ms, w.ended_ms, substr(error, 1, 300) AS error, substr(result, 1, 300) AS result,
    kind, s.name AS step_name, began_ms, link, ${DUE}
  FROM (SELECT * FROM (${ids}) ORDER BY moved ${order} LIMIT ${limit}) chosen CROSS JOIN outrigger_workflows w ON w.id = chosen.id
  LEFT JOIN outrigger_steps s ON s.workflow = w.id
    AND s.number = coalesce(chosen.step, (SELECT min(number) FROM outrigger_steps o WHERE o.workflow = w.id AND o.ended_ms IS NULL))
  ORDER BY chosen.moved ${order}, w.id`;
// Below level 13, the table lacks the last column. Its name then means the column of the outer query.
const ONE = `SELECT id, name, state, started_ms, ended_ms, is_cancelled, parent, ${cut("args")} AS args, ${cut("result")} AS result, ${cut("error")} AS error,
    (SELECT (SELECT cancelled_too_late FROM outrigger_workflows WHERE id = w.id) FROM (SELECT NULL AS cancelled_too_late)) AS cancelled_too_late
  FROM outrigger_workflows w WHERE id = ?`;
const STEPS = `SELECT number, wait, is_first, kind, name AS step_name, began_ms, ended_ms, withdrawn, link, ${DUE},
    ${cut("args")} AS args, ${cut("value")} AS value, ${cut("refusal || ': ' || detail")} AS refusal,
    (SELECT (SELECT compensates FROM outrigger_steps WHERE workflow = s.workflow AND number = s.number) FROM (SELECT NULL AS compensates)) AS compensates
  FROM outrigger_steps s WHERE workflow = ? AND number > ? ORDER BY number LIMIT ${PAGE_STEPS}`;
// For a token below the role admin, arguments, results and messages are null.
const HIDDEN = "(only an admin may read this)";
const MESSAGES = "SELECT name, time_ms, substr(value, 1, 200) AS value FROM outrigger_messages WHERE workflow = ? ORDER BY entry, number";

const inShell = (word) => (/^\w[\w/.:@-]*$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);

// Returns functions that update what is shown. They can be called often.
export function startWorkflows({ $, make, set, svg, select, paced, show, table, terms, opened, time, duration, count, counted, draw, overview }, functions) {
  let hasWorkflows = false;

  const now = () => overview()?.now_ms ?? Date.now();
  const effects = () => overview()?.machine.effects?.effects ?? [];
  const keepsFailing = (effect) => Boolean(effect?.error) && effect.attempts >= STUCK_ATTEMPTS;
  const effectOf = (step) => step.kind === "effect" && !step.ended_ms ? effects().find((it) => it.summary.id === step.link) : null;
  const link = (id) => set(make("a", "text", id), { href: `#workflows?${new URLSearchParams({ id })}` });

  async function rows(sql, values) {
    // The tables come with the first command of level 12.
    hasWorkflows ||= (await select("SELECT 1 FROM sqlite_schema WHERE name = 'outrigger_workflows'")).rows.length > 0;
    if (!hasWorkflows) return [];
    const answer = await select(sql, values);
    return answer.rows.map((row) => Object.fromEntries(answer.columns.map((name, at) => [name, row[at]])));
  }

  // Returns functions that read the workflows with this name, and with this text in their id. Both can be empty.
  function search(name = "", part = "") {
    const filter = [name && "name = ?1", part && "instr(id, ?2)"].filter(Boolean).join(" AND ") || "1";
    const failing = effects().filter(keepsFailing).map((it) => it.summary.id.split("-", 2).map(Number));
    // A statement must name its last value.
    const read = (sql) => rows(`WITH given AS (SELECT ?3) ${sql}`, [name, part, JSON.stringify(failing)]);
    const ids = (state, order, limit) => state === "effect" ? atFailingEffect(filter)
      : state === "waiting" ? inState("running", `${filter} AND id NOT IN (SELECT id FROM (${atFailingEffect("1")}))`, order, limit)
      : inState(state, filter, order, limit);
    return {
      list: (states, order, limit) => read(described(states.map((state) => ids(state, order, limit)).join(" UNION ALL "), order, limit)),
      exact: () => read(described(`SELECT id, moved, NULL AS step FROM outrigger_workflows WHERE id = ?2 AND ${filter}`, "", 1)),
      async counts(states) {
        const found = await read(`SELECT state, count(*) AS number FROM outrigger_workflows WHERE state IN ('${states.join("', '")}') AND ${filter} GROUP BY state
          UNION ALL SELECT 'effect', count(*) FROM (${atFailingEffect(filter)})`);
        const counts = Object.fromEntries([...STATES, "effect"].map((state) => [state, found.find((it) => it.state === state)?.number ?? 0]));
        return { ...counts, waiting: counts.running - counts.effect, stuck: counts.failed + counts.parked + counts.effect };
      },
    };
  }

  // Says what an open step waits for.
  function waitText(step) {
    const { kind, step_name: name, due_ms } = step;
    const effect = effectOf(step);
    if (effect?.error) return `the effect ${name} fails, at attempt ${count(effect.attempts)}: ${effect.error}`;
    if (kind === "sleep") return `sleeps${due_ms ? ` until ${time(due_ms)}` : ""}`;
    if (kind === "receive") return `waits for the message ${name}, ${due_ms ? `until ${time(due_ms)}` : "without a timeout"}`;
    return kind ? `waits for the ${{ child: "workflow", call: "command" }[kind] ?? kind} ${name}` : "is about to go on";
  }

  const isStuck = (it, steps) => it.state === "running" && steps.some((step) => keepsFailing(effectOf(step)));
  const toneOf = (it, steps = [it]) => (isStuck(it, steps) ? "failing" : TONES[it.state] ?? "plain");
  const badge = (it, steps = [it]) => make("span", `badge ${toneOf(it, steps)}`, isStuck(it, steps) ? "running, stuck" : it.state);
  const summary = (it) => it.error ?? (it.ended_ms ? it.result : it.state === "parked" ? "an operator has parked it" : waitText(it));

  function group({ title, order, found, total }) {
    const isOpen = opened.has(`workflows ${title}`);
    const rest = total > FIRST_ROWS && set(make("button", "rest", isOpen ? "Show fewer" : `Show ${total > MOST_ROWS ? MOST_ROWS : `all ${total}`}`), { "data-opens": `workflows ${title}` });
    return set(make("div", "", make("h2", "", `${title}: ${count(total)} `, total > 1 && make("small", "", order)), ...table(found, [
      ["Id", "id", (it) => link(it.id)],
      ["Name", "name", (it) => it.name],
      ["State", "state", (it) => badge(it)],
      ["Started", "quiet when wide", (it) => time(it.started_ms)],
      [found[0]?.ended_ms ? "Took" : "Has waited", "number named when", (it) => (it.ended_ms ? duration(it.ended_ms - it.started_ms) : it.began_ms && duration(now() - it.began_ms))],
      [found[0]?.ended_ms ? "Result" : "Why", "line why", (it) => make("span", toneOf(it) === "failing" ? "tone failing" : "quiet", summary(it))],
    ], { key: (it) => it.id }), rest), { "data-key": title });
  }

  async function readList({ state, name, part, open }) {
    const { list, exact, counts: countAll } = search(name, part);
    const counts = await countAll(STATES);
    const fits = (it) => !state || it === state || (state === "running" && ["effect", "waiting"].includes(it)) || (state === "stuck" && ["failed", "parked", "effect"].includes(it));
    const groups = await Promise.all([
      ["Stuck", ["failed", "parked", "effect"], "ASC", "the longest wait first"],
      ["Running", ["waiting"], "ASC", "the longest wait first"],
      ["Ended", ENDED, "DESC", "the newest first"],
    ].map(async ([title, all, direction, order]) => {
      const states = all.filter((it) => fits(it) && counts[it] > 0);
      const found = states.length ? await list(states, direction, open.includes(`workflows ${title}`) ? MOST_ROWS : FIRST_ROWS) : [];
      return { title, order, found, total: states.reduce((sum, it) => sum + counts[it], 0) };
    }));
    // Among many ids that contain the text, the reader most likely means the one that equals it.
    const equal = part ? (await exact()).filter((it) => !groups.some(({ found }) => found.some(({ id }) => id === it.id))) : [];
    const filled = [{ title: "With exactly this id", found: equal, total: 1 }, ...groups].filter((it) => it.found.length);
    const none = make("p", "quiet", state || name || part ? "No such workflow." : "The program has no workflows, neither running nor ended.");
    show("workflow-rows", [filled, now()], () => (filled.length ? filled.map(group) : [none]));
  }

  const stepTone = (step) => (step.ended_ms ? (step.withdrawn && step.refusal ? "plain" : step.refusal ? "attention" : "well") : effectOf(step)?.error ? "failing" : "busy");

  function timeline(it, steps) {
    const [first, last] = [it.started_ms, Math.max(it.ended_ms ?? now(), ...steps.map((step) => step.ended_ms ?? step.began_ms))];
    const place = (ms) => Math.max(0, (99 * (ms - first)) / Math.max(1, last - first));
    const bar = (step) => svg("svg", { class: "span", "aria-hidden": true }, svg("rect", {
      class: step.ended_ms ? "" : "open", x: `${place(step.began_ms)}%`, width: `${1 + place(step.ended_ms ?? last) - place(step.began_ms)}%`, height: "100%", rx: 2,
    }));
    const company = (step) => {
      const { number } = steps.findLast((other) => other.wait === step.wait);
      return number > step.wait && make("span", "badge plain", `${step.is_first ? "first" : "all"} of steps ${step.wait}–${number}`);
    };
    const outcome = (step) => (step.ended_ms ? step.refusal ?? (step.value === "null" ? null : step.value) : waitText(step));
    const axis = make("span", "axis", make("span", "", time(first)), make("span", "", `${it.ended_ms ? "end" : "now"}, after ${duration(last - first)}`));
    const more = (step) => [terms([
      ["Arguments", step.args !== "{}" && make("pre", "", step.args ?? HIDDEN)],
      ["Result", step.value && make("pre", "", step.value)],
      ["Refusal", step.refusal && make("pre", "", step.refusal)],
      ["State", !step.ended_ms && waitText(step)],
      ["Withdrawn", step.withdrawn && (step.withdrawn === "lost" ? "another step was first" : "the workflow was cancelled")],
      ["Began", time(step.began_ms)],
      ["Ended", step.ended_ms && time(step.ended_ms)],
      [step.kind === "child" ? "Workflow" : "Effect", step.link && (step.kind === "child" ? link(step.link) : make("code", "", step.link))],
    ])];
    return table(steps, [
      ["Step", "lead", (step) => make("span", "title", make("span", "quiet", `${step.number} ${step.kind}`), make("code", "name", step.step_name), company(step))],
      [axis, "lane", bar],
      ["Took", "number", (step) => duration((step.ended_ms ?? last) - step.began_ms)],
      ["Result, or what it waits for", "line why", (step) => make("span", stepTone(step) === "well" ? "text" : "tone", outcome(step))],
    ], { tone: stepTone, ifEmpty: "The workflow has taken no step.", key: (step) => `step ${step.number} ${it.id}`, more });
  }

  // Says why the workflow does not go on, and what an operator can do.
  function advice(it, steps) {
    const command = (words) => make("code", "", `outrigger ${words}`);
    const [retry, cancel] = ["retry", "cancel"].map((verb) => command(`workflows ${verb} ${inShell(it.id)}`));
    const note = (tone, head, ...rest) => make("div", `note ${tone}`, make("h3", "", head), ...rest);
    // The node keeps only the newest traceback of a function and class of error, which can be that of another workflow.
    const traceback = (error, isSuspect) => {
      const found = functions.failures().find((other) => other.traceback && isSuspect(other) && error.includes(other.error.split(":")[0]));
      return found ? [make("p", "quiet", `The newest traceback of ${found.name} with this class of error:`), make("pre", "traceback", found.traceback)] : [];
    };
    if (it.state === "failed") {
      // The error of a command that the workflow has called names that command.
      const isSuspect = ({ kind, name }) => (kind === "workflow" ? name === it.name : it.error.includes(` ${name}:`));
      return [note("failing", `Failed: ${it.error}`, make("p", "", "The workflow goes on with the next version of the program, or after ", retry, "."), ...traceback(it.error, isSuspect))];
    }
    if (it.state === "parked") return [note("attention", "An operator has parked this workflow", make("p", "", "The workflow goes on after ", retry, "."))];
    // A second cancellation changes nothing, and the first one does not end a compensation.
    const giveUp = (step) => (it.is_cancelled || step.compensates
      ? [command(`effects drop ${inShell(step.link)}`), " gives the effect up."]
      : [cancel, " lets the workflow compensate."]);
    return steps.filter((step) => !step.ended_ms && !it.ended_ms).slice(0, NOTED_ROWS).map((step) => {
      const [effect, head] = [effectOf(step), `Step ${step.number}, for ${duration(now() - step.began_ms)}: ${waitText(step)}`];
      if (!effect?.error) return note("busy", head, step.kind === "child" && step.link && make("p", "", "See ", link(step.link), "."));
      const next = effect.next_in_ms == null ? "An attempt is running" : `The next attempt begins in ${duration(effect.next_in_ms)}`;
      return note("failing", head, make("p", "", `${next}. `, command(`effects retry ${inShell(step.link)}`), " ends the pause, and ", ...giveUp(step)),
        ...traceback(effect.error, ({ kind, name }) => kind === "effect" && name === step.step_name));
    });
  }

  async function readOne(id) {
    const [[it], messages] = await Promise.all([rows(ONE, [id]), rows(MESSAGES, [id])]);
    const steps = [];
    for (let page = null; it && (!page || page.length === PAGE_STEPS); steps.push(...page)) page = await rows(STEPS, [id, steps.at(-1)?.number ?? 0]);
    const back = make("p", "", set(make("a", "", "← All workflows"), { href: "#workflows" }));
    show("workflow", [id, it, steps, messages, it?.ended_ms ?? now()], () => (!it ? [back, make("p", "quiet", `There is no workflow ${id}. An ended workflow is deleted after some days.`)] : [
      back,
      make("h2", "title", make("code", "", it.id), badge(it, steps), it.is_cancelled && !it.ended_ms ? make("span", "badge attention", "told to cancel") : null,
        it.cancelled_too_late ? make("span", "badge attention", "a cancellation came too late") : null),
      terms([
        ["Workflow", make("code", "", `${it.name} ${it.args ?? HIDDEN}`)],
        ["Parent", it.parent && link(it.parent)],
        ["Started", `${time(it.started_ms)}${it.ended_ms ? `, and ended at ${time(it.ended_ms)}` : ""}`],
        ["Result", it.result && make("code", "", it.result)],
        ["Error", it.state !== "failed" && it.error],
      ]),
      ...advice(it, steps),
      make("div", "steps", ...timeline(it, steps)),
      messages.length > 0 && make("h2", "", "Messages that no step has received"),
      ...table(messages, [["Sent", "quiet", (one) => time(one.time_ms)], ["Type", "", (one) => one.name], ["Value", "text", (one) => one.value ?? HIDDEN]], { few: "messages" }),
    ]));
  }

  function tell(error) {
    $("workflow-news").hidden = !error;
    $("workflow-news").textContent = error ? `The workflows cannot be read now: ${error.message}` : "";
    return !error;
  }

  const read = paced((wish) => (wish.id == null ? readList(wish) : readOne(wish.id)).then(() => tell(null), tell));

  const readStuck = paced(async () => {
    try {
      const { list, counts } = search();
      const { stuck } = await counts(["failed", "parked"]);
      const found = stuck ? await list(["failed", "parked", "effect"], "ASC", NOTED_ROWS) : [];
      show("stuck-notes", [stuck, found, found.map(summary)], () => [stuck > 0 && make("div", "note failing",
        make("h3", "", `${overview()?.machine.effects?.status?.waiting > effects().length ? "At least " : ""}${counted(stuck, "workflow")} ${stuck === 1 ? "is" : "are"} stuck `, stuck > NOTED_ROWS && set(make("a", "", "See all"), { href: "#workflows" })),
        ...found.map((it) => make("p", "brief", link(it.id), make("span", "quiet", ` (${it.name}): `), summary(it))))]);
      return true;
    } catch (error) {
      show("stuck-notes", error.message, (text) => [make("p", "note attention", `The workflows cannot be read now: ${text}`)]);
      return false;
    }
  });

  const options = (names) => ["", ...names].map((name) => set(make("option", "", name || "all"), { value: name, "data-key": name || "all names" }));
  $("workflow-state").append(...options(["stuck", ...STATES]));
  for (const id of ["workflow-state", "workflow-name", "workflow-id"]) $(id).addEventListener("input", draw);
  let shownId = null;
  return {
    // Shows the workflow with this id, or the list for `null`.
    show(id) {
      if (id !== shownId) show("workflow", null, () => []);
      shownId = id;
      $("workflow-list").hidden = id != null;
      $("workflow").hidden = id == null;
      show("workflow-name", functions.names("workflow"), options);
      const [state, name, part] = ["state", "name", "id"].map((field) => $(`workflow-${field}`).value.trim());
      read(id != null ? { id } : { state, name, part, open: [...opened].filter((key) => key.startsWith("workflows ")) }, POLL_MS);
    },
    showStuck: () => readStuck(true, POLL_MS),
  };
}
