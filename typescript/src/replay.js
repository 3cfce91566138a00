// One wake-up of a workflow: runs its function from the beginning, and answers its steps from the journal.

const { isGeneratorObject } = require('./builtins.js').types;
const { checkKnown, withAttributes, writeAttributes } = require('./attributes.js');
const { Changes } = require('./changes.js');
const { Refused, messageOf, refusalOfKind, toReason } = require('./errors.js');
const { Flow } = require('./flow.js');
const { typeOf } = require('./json.js');
const { Again, Group, Step } = require('./steps.js');
const { rejectPromise } = require('./validators.js');

/**
 * @typedef {import('./steps.js').StoredStep} StoredStep
 * @typedef {import('./steps.js').Yieldable} Yieldable
 * @typedef {{ first?: boolean, ended_ms?: number, winner?: number, steps: StoredStep[] }} Wait
 * @typedef {{ id: string, started_ms: number, is_child?: boolean, changes?: string[],
 *   changed_at?: Record<string, number>, waits: Wait[] }} Journal
 * @typedef {{ value?: unknown, refusal?: Refused }} Outcome
 */

class Replay {
  #workflow;
  #journal;
  #notice;
  /** The number of waits whose outcome the function has got. */
  #passed = 0;
  #changes;
  /** Whether the next steps are compensation, if the function has said so. @type {boolean | undefined} */
  #compensates;
  /** What the function has made, and not yet yielded. @type {Set<Yieldable>} */
  #expected = new Set();
  /** The first mistake in the use of `flow`. @type {unknown} */
  #mistake;

  /**
   * @param {import('./handle.js').Handle} workflow
   * @param {Journal} journal
   * @param {(refusal: Refused) => void} [notice] gets the refusal with which the workflow ends
   */
  constructor(workflow, journal, notice) {
    this.#workflow = workflow;
    this.#journal = journal;
    this.#notice = notice;
    this.#changes = new Changes(journal);
  }

  get nowMs() {
    return this.#journal.waits[this.#passed - 1]?.ended_ms ?? this.#journal.started_ms;
  }

  /** @param {string} name */
  changed(name) {
    return this.#changes.answer(name, this.#passed);
  }

  /** @param {boolean} compensates */
  mark(compensates) {
    this.#compensates = compensates;
  }

  /** @param {Yieldable} step must be part of the next wait */
  expect(step) {
    this.#expected.add(step);
    return step;
  }

  /** Ends the replay with this error, as soon as the function yields or ends. @param {unknown} error */
  fail(error) {
    this.#mistake ??= error;
  }

  /** Returns the JSON of the answer. @param {unknown} args */
  run(args) {
    const it = this.#workflow;
    const end = this.#drive(it.run(new Flow(this, it, this.#journal.id), it.readArgs(args)));
    return `{"passed":${this.#passed},${this.#changes.toJson()},${end}}`;
  }

  /**
   * Returns the members of the answer that say where the function has stopped. The generator is
   * only dropped: its `return` would run `finally` blocks while the workflow still waits.
   * @param {Generator} body
   */
  #drive(body) {
    /** @type {Outcome} */
    let outcome = {};
    for (;;) {
      let next;
      try {
        // One call for both, because `flow.changed` compares stacks.
        next = body[outcome.refusal ? 'throw' : 'next'](outcome.refusal ?? outcome.value);
      } catch (error) {
        return this.#refuse(error);
      }
      if (next.done) return this.#return(next.value);
      const asked = this.#take(next.value);
      if (asked instanceof Again) return `"again":${this.#workflow.storeArgs(asked.args)}`;
      const [steps, isFirst] = [stepsOf(asked), asked.kind === 'first'];
      if (!steps.length) {
        outcome = { value: [] };
        continue;
      }
      const wait = this.#journal.waits[this.#passed];
      const matches =
        wait?.steps.length === steps.length &&
        isFirst === Boolean(wait.first) &&
        steps.every((it, at) => it.matches(wait.steps[at], typeof wait.ended_ms !== 'number'));
      if (!matches || typeof wait.ended_ms !== 'number') {
        const rule = this.#compensates === undefined ? '' : `,"compensates":${this.#compensates}`;
        const members = `"wait":{"first":${isFirst}${rule},"steps":[${steps.map((it) => it.toJson(!wait))}]}`;
        if (matches) return `${members},"matches":true`;
        const advice = steps.map((it, at) => it.advice(wait?.steps[at])).find(Boolean);
        return advice ? `${members},"advice":${JSON.stringify(advice)}` : members;
      }
      outcome = this.#outcomeOf(asked, wait);
      this.#passed += 1;
      // A compensation lasts over its own refusals. After any other refusal, the function must say again what follows.
      if (outcome.refusal && !this.#compensates) this.#compensates = undefined;
    }
  }

  /** Checks what the function has yielded. @param {unknown} yielded @returns {Step | Group | Again} */
  #take(yielded) {
    const { name } = this.#workflow;
    rejectPromise(yielded, `${name} has yielded a promise: do that work in an effect`);
    if (this.#mistake) throw this.#mistake;
    if (isGeneratorObject(yielded))
      throw new TypeError(`${name} has yielded a generator: write yield* in place of yield`);
    if (!(yielded instanceof Step || yielded instanceof Group || yielded instanceof Again))
      throw new TypeError(`${name} must yield a step of its flow, not ${typeOf(yielded)}`);
    for (const it of yielded instanceof Group ? [yielded, ...yielded.steps] : [yielded]) {
      if (!this.#expected.delete(it))
        throw new TypeError(`${name} uses one ${it.title} twice: make a new step each time`);
    }
    this.#checkNothingIsLeft();
    return yielded;
  }

  #checkNothingIsLeft() {
    if (this.#mistake) throw this.#mistake;
    const [left] = this.#expected;
    if (!left) return;
    throw new TypeError(
      `${this.#workflow.name} has made ${left.title}, and has gone on without it: ` +
        'write yield* before the step, or give the step to flow.all or flow.first',
    );
  }

  /** @param {Step | Group} asked @param {Wait} wait @returns {Outcome} */
  #outcomeOf(asked, wait) {
    const steps = stepsOf(asked);
    for (const [at, step] of steps.entries())
      if (!wait.steps[at].refused) step.succeed(() => this.#read(step, wait.steps[at]));
    const winner = asked.kind === 'first' ? wait.winner : undefined;
    const positions = typeof winner === 'number' ? [winner] : [...steps.keys()];
    for (const at of positions) {
      const { kind, refused } = wait.steps[at];
      if (!refused) continue;
      // The app can have a class of its own with a name such as TimedOut.
      const own = kind === 'call' || kind === 'child' ? this.#workflow.program.refusals : [];
      const refusal = refusalOfKind(refused.kind, refused.detail, own);
      if (this.#workflow.program.dropsNothing) checkKnown(refusal, refused.data);
      return { refusal: withAttributes(refusal, refused.data) };
    }
    const values = positions.map((at) => this.#read(steps[at], wait.steps[at]));
    if (asked.kind === 'all') return { value: values };
    return { value: asked.kind === 'first' ? [winner, values[0]] : values[0] };
  }

  /** @param {Step} step @param {StoredStep} stored */
  #read(step, stored) {
    try {
      return step.read(stored);
    } catch (error) {
      const number = this.#journal.waits.flatMap((it) => it.steps).indexOf(stored) + 1;
      throw new TypeError(
        `the stored value of step ${number} of ${this.#workflow.name}, ${step.title}, ` +
          `does not fit: ${messageOf(error)}`,
      );
    }
  }

  /** @param {unknown} result */
  #return(result) {
    const it = this.#workflow;
    rejectPromise(result, `${it.name} has returned a promise: do that work in an effect`);
    this.#checkNothingIsLeft();
    if (isGeneratorObject(result))
      throw new TypeError(`${it.name} has returned a generator: write return yield*`);
    return `"result":${this.#journal.is_child ? it.storeResult(result) : it.writeResult(result)}`;
  }

  /** @param {unknown} error what the function has thrown */
  #refuse(error) {
    if (!(error instanceof Refused)) throw this.#mistake ?? error;
    this.#checkNothingIsLeft();
    this.#notice?.(error);
    // A refusal from the journal keeps its kind, also if this version lacks the class.
    const kind = error.constructor === Refused ? error.name : error.constructor.name;
    const members = JSON.stringify({ kind, detail: toReason(messageOf(error)) }).slice(1, -1);
    const data = this.#journal.is_child ? writeAttributes(error, this.#workflow.program) : '';
    return `"refused":{${members}${data}}`;
  }
}

/** @param {Step | Group} asked */
const stepsOf = (asked) => (asked instanceof Group ? asked.steps : [asked]);

module.exports = { Replay };
