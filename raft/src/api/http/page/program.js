// The tables of a program, with a box for SQL; its timers, and its failed work.

const SHOWN_ROWS = 500;
const WORK_MS = 2000;
const TABLES = "SELECT name FROM sqlite_schema WHERE type IN ('table', 'view') AND name NOT GLOB 'sqlite_*' ORDER BY name GLOB 'outrigger_*', name";

// Returns functions that update what is shown. They can be called often.
export function startProgram({ $, make, ask, show, table, time, count, onSubmit }) {
  let [hasTables, isListed, workAt, probedAt] = [false, false, 0, 0];

  async function select(sql) {
    const answer = await ask("v1/query", { method: "POST", body: `outrigger.sql ${JSON.stringify({ sql })}` });
    return answer.json();
  }

  function complain(error) {
    let reason = error.message;
    try {
      reason = JSON.parse(reason).detail ?? reason;
    } catch {
      // It is a sentence already.
    }
    $("sql-news").textContent = reason;
    $("sql-rows").replaceChildren();
  }

  async function run() {
    const { columns, rows } = await select($("sql-text").value);
    const cell = (value) => (value === null ? make("span", "quiet", "NULL") : typeof value === "object" ? value.int ?? JSON.stringify(value) : value);
    $("sql-news").textContent = `Rows: ${count(rows.length)}${rows.length > SHOWN_ROWS ? `. The first ${SHOWN_ROWS} are shown` : ""}`;
    $("sql-rows").replaceChildren(...table(rows.slice(0, SHOWN_ROWS), columns.map((name, at) => [name, "text", (row) => cell(row[at])]), () => ""));
  }

  async function listTables() {
    const button = ([name]) => Object.assign(make("button", "", name), {
      onclick() {
        $("sql-text").value = `SELECT * FROM "${name.replaceAll('"', '""')}" LIMIT 100`;
        run().catch(complain);
      },
    });
    $("table-names").replaceChildren(...(await select(TABLES)).rows.map(button));
  }

  async function listWork() {
    const { waiting, waiting_count, failed, failed_count } = await (await ask("v1/timers")).json();
    const title = (what, rows, all) => make("h2", "", `${what}: ${count(all)}${all > rows.length ? `, of which ${count(rows.length)} are shown` : ""}`);
    show("work-rows", [waiting, waiting_count, failed, failed_count], () => [
      title("Failed work", failed, failed_count),
      ...table(failed, [
        ["Id", "quiet", (row) => row.id],
        ["Failed at", "quiet", (row) => time(row.time_ms)],
        ["Attempts", "quiet", (row) => row.attempts],
        ["Timer or effect", "text", (row) => row.command ?? row.effect],
        ["Error", "text tone", (row) => row.error],
      ], () => "failing"),
      title("Waiting timers", waiting, waiting_count),
      ...table(waiting, [
        ["Id", "quiet", (row) => row.id],
        ["Due", "quiet", (row) => time(row.at_ms)],
        ["Command", "text", (row) => row.command],
      ], () => ""),
    ]);
  }

  onSubmit("sql", () => run().catch(complain));
  return {
    // An upgrade can bring tables, and the program may still be starting.
    hasTables() {
      if (!hasTables && Date.now() - probedAt > 5 * WORK_MS) {
        probedAt = Date.now();
        ask("v1/openapi.json").then(() => (hasTables = true), () => {});
      }
      return hasTables;
    },
    showTables() {
      if (!isListed) listTables().catch(complain);
      isListed = true;
    },
    showWork() {
      if (Date.now() - workAt < WORK_MS) return;
      workAt = Date.now();
      listWork().catch((error) => show("work-rows", error.message, (text) => [make("p", "quiet", text)]));
    },
  };
}
