// What a workflow can do. No method asks the node for anything.

const { Handle } = require('./handle.js');
const { typeOf } = require('./json.js');
const { checkOptions } = require('./options.js');
const { Again, Group, Step, Yieldable } = require('./steps.js');
const { toMs } = require('./values.js');

class Flow {
  #replay;
  #workflow;

  /** @param {import('./replay.js').Replay} replay @param {Handle} workflow @param {string} id */
  constructor(replay, workflow, id) {
    this.#replay = replay;
    this.#workflow = workflow;
    this.id = id;
  }

  get now() {
    return new Date(this.#replay.nowMs);
  }

  /** @param {unknown} command @param {unknown} [args] */
  call(command, args) {
    return this.#make(() => {
      const it = this.#own(command, 'command', 'timer');
      return new Step('call', it, it.takeArgs(args), {});
    });
  }

  /** @param {unknown} effect @param {unknown} [args] */
  effect(effect, args) {
    return this.#make(() => {
      const it = this.#own(effect, 'effect');
      return new Step('effect', it, it.takeArgs(args), it.plan);
    });
  }

  /** @param {unknown} delay */
  sleep(delay) {
    return this.#make(() => new Step('sleep', undefined, undefined, { after_ms: toMs(delay) }));
  }

  /** @param {unknown} message @param {{ timeout?: unknown }} options */
  receive(message, options = {}) {
    return this.#make(() => {
      checkOptions('flow.receive', options, ['timeout']);
      const plan = options.timeout === undefined ? {} : { after_ms: toMs(options.timeout) };
      return new Step('receive', this.#own(message, 'message'), undefined, plan);
    });
  }

  /** @param {unknown} workflow @param {unknown} [args] */
  child(workflow, args) {
    return this.#make(() => {
      const it = this.#own(workflow, 'workflow');
      return new Step('child', it, it.takeArgs(args), {});
    });
  }

  /** @param {unknown[]} steps */
  all(...steps) {
    return this.#make(() => group('all', steps));
  }

  /** @param {unknown[]} steps */
  first(...steps) {
    return this.#make(() => group('first', steps));
  }

  /** @param {unknown} [args] */
  again(args) {
    return this.#make(() => new Again(this.#workflow.takeArgs(args)));
  }

  /** @param {unknown} name */
  changed(name) {
    if (typeof name === 'string' && name) return this.#replay.changed(name);
    this.#replay.fail(new TypeError("flow.changed needs a name, such as 'fraud-check'"));
    return false;
  }

  beginCompensation() {
    this.#replay.mark(true);
  }

  endCompensation() {
    this.#replay.mark(false);
  }

  /**
   * A mistake is not thrown, because a `catch` of the workflow would take it for a refusal and compensate.
   * @param {() => Yieldable} make
   */
  #make(make) {
    try {
      return this.#replay.expect(make());
    } catch (error) {
      this.#replay.fail(error);
      return new Yieldable('a wrong step');
    }
  }

  /** @param {unknown} handle @param {string[]} kinds */
  #own(handle, ...kinds) {
    return Handle.expect(handle, ...kinds).of(this.#workflow.program);
  }
}

/** @param {'all' | 'first'} kind @param {any[]} steps */
function group(kind, steps) {
  if (kind === 'first' && !steps.length) throw new TypeError('flow.first needs at least one step');
  for (const it of steps) {
    if (it instanceof Step) continue;
    if (Array.isArray(it)) throw new TypeError(`write flow.${kind}(...steps), with the three dots`);
    throw new TypeError(
      `flow.${kind} takes only plain steps, without yield*, and not ${it instanceof Yieldable ? it.title : typeOf(it)}. ` +
        'For several steps in a row, use flow.child',
    );
  }
  return new Group(kind, steps);
}

module.exports = { Flow };
