/// <reference lib="es2020" />

// ---- Values ----

/** What SQL returns. An integer is a `number`, and from 2^53 on a `bigint`. */
export type SqlValue = null | number | bigint | string | Uint8Array;

/** What SQL takes. A boolean is stored as 1 or 0, and a `Date` as text in UTC. */
export type SqlInput = SqlValue | boolean | Date;

/**
 * An array or a `Set` fills `IN (?)`. One plain object gives the values for `:name`. Elsewhere, an
 * array or a plain object is JSON text.
 */
export type SqlParameter = SqlInput | object;

/**
 * Reads a column with JSON. An integer from 2^53 on is a `bigint`. `T` is your promise.
 * @example
 * const { seats } = db.one('SELECT json_group_array(seat) AS seats FROM seats');
 * const taken = fromJson<number[]>(seats);
 */
export function fromJson<T = unknown>(text: SqlValue): T;

/**
 * Reads a time that SQL has returned as text. One without a zone is in UTC, as in SQLite.
 * @example
 * const { midnight } = db.one("SELECT datetime('now', 'start of day') AS midnight");
 * const elapsedMs = db.now.getTime() - toDate(midnight).getTime();
 */
export function toDate(text: SqlValue): Date;

/** Milliseconds, or a sum such as `{ minutes: 1, seconds: 30 }`. */
export type Duration =
  | number
  | { ms?: number; seconds?: number; minutes?: number; hours?: number; days?: number };

type Row<T> = { [Column in keyof T]: SqlValue };
type Json = null | boolean | number | string | readonly Json[] | { readonly [key: string]: Json };
type NotJson =
  | Date
  | Uint8Array
  | ReadonlyMap<any, any>
  | ReadonlySet<any>
  | ((...all: any) => any);

/** `T` if it can be a result. Otherwise a text, which the compiler shows in its error. */
type Sendable<T> = unknown extends T
  ? T
  : T extends Json
    ? T
    : T extends PromiseLike<unknown>
      ? { error: 'only an effect can be async' }
      : T extends NotJson
        ? { error: 'JSON has no such value: convert it' }
        : { [Key in keyof T]: Sendable<T[Key]> };

/** The same check for a function that can be async. */
type SendsJson<R> = [R] extends [Sendable<R>]
  ? unknown
  : { error: 'JSON has no such value: convert the result' };

type Parsed<T> = unknown extends T
  ? T
  : T extends Json
    ? T
    : T extends bigint
      ? number | bigint
      : { [Key in keyof T]: Parsed<T[Key]> };

/** A result as its receiver gets it: no result is `null`, and a small `bigint` is a `number`. */
export type Received<T> = unknown extends T
  ? T
  : undefined extends T
    ? Present<T> | null
    : Parsed<T>;
type Present<T> = Parsed<Exclude<T, void>>;

// ---- Validators ----

/** The part of Standard Schema that this package uses. Zod, Valibot and ArkType have it. */
export interface StandardSchema<In = unknown, Out = In> {
  readonly '~standard': {
    readonly version: 1;
    readonly validate: (value: unknown) => unknown;
    readonly types?: { readonly input: In; readonly output: Out } | undefined;
  };
}

/** A schema, or a function that returns the checked value or throws. It must not be async. */
export type Validator<Out = unknown> = StandardSchema<unknown, Out> | ((value: any) => Out);

type Output<V, Otherwise = never> =
  V extends StandardSchema<unknown, infer Out>
    ? Out
    : V extends (value: any) => infer Out
      ? Out
      : Otherwise;
type Input<V, Otherwise> = V extends StandardSchema<infer In, unknown> ? In : Output<V, Otherwise>;

export interface Options<V, R> {
  /** Checks the arguments, which are one object. Without it, nothing checks them at run time. */
  args?: V;
  /** Checks the result. The receiver gets what it returns. */
  result?: Validator<R>;
}

/** For callers. The first three are for `/v1/openapi.json`, and a validator with Standard JSON Schema needs no schemas here. */
export interface Description {
  description?: string;
  argsSchema?: object;
  resultSchema?: object;
  /** Arguments that no browser may choose. `webHandler` throws unless it has a check for each. */
  trusted?: readonly string[];
}

export interface Dropped {
  /** Former fields that the validators no longer read. Without this, a stored one stops an upgrade. */
  dropped?: readonly string[];
}

export interface Keyed<A> {
  /**
   * Makes a text of the arguments. The effect's `id` then follows from that text, so it stays the same
   * even after a restore. Give each effect that moves money a key.
   */
  key?: (args: A) => string;
}

export interface Retries {
  /** By default, an effect is tried for ever. */
  tries?: number;
  giveUpAfter?: Duration;
}

/**
 * Effects with one of these options share one process, so they must not block its event loop. Any
 * other effect has a process to itself while it runs.
 */
export interface Pace {
  /** How many effects of this name run at the same time: 1 to 1,000; by default 8. */
  atOnce?: number;
  /** How many tries of this name begin in a second. By default, there is no limit. */
  perSecond?: number;
  /** For one try. Then its `signal` is aborted. */
  timeout?: Duration;
}

// ---- Programs ----

type NoArgs = Record<string, never>;

/** A function or a message of an app. */
interface Handle<Kind, A, R> {
  readonly kind: Kind;
  readonly name: string;
  /** Only for the compiler. */
  readonly types?: (args: A) => R;
}
export interface Command<A, R> extends Handle<'command', A, R> {}
export interface Query<A, R> extends Handle<'query', A, R> {}
export interface Timer<A> extends Handle<'timer', A, void> {}
export interface Effect<A, R, Checked = A> extends Handle<'effect', A, R> {
  /** Only for the compiler. */
  readonly checked?: Checked;
}
export interface Workflow<A, R> extends Handle<'workflow', A, R> {}
export interface Message<A, Checked = A> extends Handle<'message', A, Checked> {}

/** The tables as they are at one moment. Each method runs one statement, with a value for each `?`. */
export interface Reader {
  /** The cluster's time. SQL and timers use it, too, and `Sandbox` controls it. */
  readonly now: Date;
  /**
   * Returns the rows as arrays.
   * @example
   * const rows = db.sql('SELECT seat, guest FROM seats WHERE seat IN (?)', [7, 8]);
   */
  sql(statement: string, ...values: SqlParameter[]): SqlValue[][];
  /**
   * Like `sql` for each statement, but in one trip to the node. Returns the rows of each.
   * @example
   * const [paid, held] = db.batch(
   *   ['SELECT seat FROM seats WHERE paid'],
   *   ['SELECT seat FROM seats WHERE NOT paid AND guest = ?', guest],
   * );
   */
  batch(...statements: (readonly [statement: string, ...values: SqlParameter[]])[]): SqlValue[][][];
  /**
   * Returns the rows as objects. Only a validator checks them; `T` is your promise.
   * @example
   * const bookings = db.all<{ seat: number; guest: string }>('SELECT seat, guest FROM seats');
   */
  all<T extends Row<T> = Record<string, SqlValue>>(
    statement: string,
    ...values: SqlParameter[]
  ): T[];
  all<V extends Validator>(row: V, statement: string, ...values: SqlParameter[]): Output<V>[];
  /**
   * Returns the first row, or `null`.
   * @example
   * const row = db.first<{ guest: string }>('SELECT guest FROM seats WHERE seat = ?', seat);
   * if (row?.guest !== guest) throw new Refused('this seat is not yours');
   */
  first<T extends Row<T> = Record<string, SqlValue>>(
    statement: string,
    ...values: SqlParameter[]
  ): T | null;
  first<V extends Validator>(
    row: V,
    statement: string,
    ...values: SqlParameter[]
  ): Output<V> | null;
  /**
   * Returns the only row. Without one, it refuses with `NotFound`.
   * @example
   * const { taken } = db.one<{ taken: number }>('SELECT count(*) AS taken FROM seats');
   */
  one<T extends Row<T> = Record<string, SqlValue>>(statement: string, ...values: SqlParameter[]): T;
  one<V extends Validator>(row: V, statement: string, ...values: SqlParameter[]): Output<V>;
  /**
   * Returns `null` if no workflow with this id is kept. `R` is your promise.
   * @example
   * const isOpen = db.workflow(`checkout/${seat}`)?.state === 'running';
   */
  workflow<R = unknown>(id: string): WorkflowStatus<R> | null;
}

/** One command. Any exception undoes its statements, timers and effects. */
export interface Transaction extends Reader {
  /** Of its entry in the log. */
  readonly index: number;
  /** The name in the client's token or certificate. */
  readonly caller: string | null;
  /**
   * Like `Math.random`, but nobody can predict it. In a `Sandbox`, each run of a test gets the same numbers.
   * @example
   * const luckySeat = 1 + Math.floor(tx.random() * 100);
   */
  random(): number;
  /**
   * Like `sql`, but returns how many rows the statement has inserted, changed or deleted.
   * @example
   * if (!tx.execute('UPDATE seats SET paid = 1 WHERE seat = ?', seat))
   *   throw new Refused(`seat ${seat} is not booked`);
   */
  execute(statement: string, ...values: SqlParameter[]): number;
  /**
   * Runs the statement for each array of values, or object. Returns the count of all changed rows.
   * The rows of an array travel to the node together.
   * @example
   * tx.executeMany('INSERT INTO seats (seat, guest) VALUES (?, ?)', [[8, 'bob'], [9, 'eve']]);
   */
  executeMany(statement: string, rows: Iterable<object>): number;
  /**
   * An exception undoes the statements, timers and effects of `block`. The command can catch it.
   * @example
   * const take = (it: number) => tx.sql('INSERT INTO seats (seat, guest) VALUES (?, ?)', it, guest);
   * try {
   *   tx.savepoint(() => [6, 7].forEach(take)); // Both seats, or neither.
   * } catch (error) {
   *   if (!(error instanceof ConstraintFailed)) throw error;
   *   take(20);
   * }
   */
  savepoint<T>(block: () => T): T;
  /**
   * Calls a timer or a command of the app after this time, once. Returns an id.
   * @example
   * const timer = tx.after({ minutes: 15 }, release, { seat });
   */
  after<A>(delay: Duration, timer: Timer<A> | Command<A, unknown>, args: NoInfer<A>): string;
  after(delay: Duration, timer: Timer<NoArgs> | Command<NoArgs, unknown>): string;
  /**
   * Cancels a timer, also one that has failed. Returns whether there was one.
   * @example
   * const timer = tx.after({ minutes: 15 }, release, { seat });
   * tx.cancel(timer); // To cancel it in a later command, store the id in a row.
   */
  cancel(timer: string | null): boolean;
  /**
   * Asks for an effect of the app. It runs after the commit, at least once. Returns its id.
   * @example
   * tx.effect(charge, { seat });
   */
  effect<A>(effect: Effect<A, unknown, unknown>, args: NoInfer<A>): string;
  effect(effect: Effect<NoArgs, unknown, unknown>): string;
  /**
   * Starts a workflow, and returns its id. Refuses with `WorkflowExists` while one with `id` is kept.
   * @example
   * tx.start(checkout, { seat }, { id: `checkout/${seat}` });
   */
  start<A>(
    workflow: Workflow<A, unknown>,
    args: NoInfer<A>,
    options?: { id?: string | undefined },
  ): string;
  start(workflow: Workflow<NoArgs, unknown>): string;
  /**
   * Keeps a message for `flow.receive` of this workflow. Refuses with `NoWorkflow` or `TooManyMessages`.
   * @example
   * tx.send(`checkout/${seat}`, confirmed, { by: guest });
   */
  send<A>(id: string, message: Message<A, unknown>, args: NoInfer<A>): void;
  send(id: string, message: Message<NoArgs, unknown>): void;
  /**
   * Throws `Cancelled` in a workflow. Returns false if it has ended, does not exist, or was cancelled before.
   * @example
   * if (!tx.cancelWorkflow(`checkout/${seat}`)) throw new Refused('the checkout has ended');
   */
  cancelWorkflow(id: string): boolean;
}

/**
 * One try of an effect.
 * @example
 * await payments.charge(seat, { idempotencyKey: effect.id });
 */
export interface Attempt {
  /** The same in each try. Give it to the receiver, so that it can drop repetitions. */
  readonly id: string;
  /** 1, 2, … on this leader. */
  readonly attempt: number;
  /** When the command asked for the effect. */
  readonly time: Date;
  /**
   * Aborted with `Cancelled` when the effect's workflow no longer waits for it, and at the timeout of an
   * effect with `atOnce`, `perSecond` or `timeout`. Give it to `fetch`, because the try ends only when
   * your function does.
   */
  readonly signal: Signal;
}

/** `AbortSignal`, if the project has the types of Node.js or of browsers. */
type Signal = typeof globalThis extends { AbortSignal: { prototype: infer S } }
  ? S
  : { readonly aborted: boolean; readonly reason: unknown; throwIfAborted(): void };

/** How an effect has ended. If it was given up, `error` says why. */
export type Outcome<R> =
  | { readonly id: string; readonly result: R; readonly error: null }
  | { readonly id: string; readonly result: null; readonly error: string };

export interface AppOptions {
  /**
   * A directory with files such as `001_tables.sql`, beside your `package.json`. Or SQL by name, in
   * order.
   */
  migrations: string | Readonly<Record<string, string>> | ReadonlyMap<string, string>;
  /**
   * Your subclasses of `Refused`. Clients get these classes with their `message`, and workflows also
   * with their attributes. In an object, as in `{ Taken }`, each key becomes the name of its class. So no
   * bundler can change that name.
   */
  refusals?: readonly RefusalClass[] | Readonly<Record<string, RefusalClass>>;
  /**
   * A new program leaves it out. Tables that have run without the edition under an earlier release wait for a
   * version that names it; see docs/reference/editions.md.
   */
  edition?: 2027 | undefined;
  /** @deprecated Remove it. A new version with 'rfc3339' is refused; see docs/reference/editions.md. */
  times?: 'sqlite' | 'rfc3339' | undefined;
}
type RefusalClass = new (...all: any) => Refused;

/**
 * A program whose data is in tables of the node.
 *
 * The leader runs each command, timer and outcome, and all nodes repeat what it wrote. So it may use
 * the clock and any library. It runs again if its leader fails first: act outside only in an effect.
 * @example
 * const app = new App('cinema', { migrations: 'migrations' });
 */
export class App {
  constructor(name: string, options: AppOptions);
  readonly name: string;

  /**
   * Adds a function that changes the tables. Clients call it by its name.
   * @example
   * const book = app.command('book', (tx, { seat, guest }: { seat: number; guest: string }) => {
   *   if (tx.first('SELECT 1 FROM seats WHERE seat = ?', seat)) throw new Refused('it is taken');
   *   tx.sql('INSERT INTO seats (seat, guest) VALUES (?, ?)', seat, guest);
   * });
   */
  command<R, A extends object = NoArgs>(
    name: string,
    run: (tx: Transaction, args: A) => R & Sendable<R>,
  ): Command<A, Received<R>>;
  command<R, A extends object = NoArgs, V extends Validator<object> = (value: any) => A>(
    name: string,
    options: Options<V, R> & Description & Dropped,
    run: (tx: Transaction, args: Output<V, A>) => R & Sendable<R>,
  ): Command<Input<V, A>, Received<R>>;

  /**
   * Adds a function that reads. It runs beside the commands.
   * @example
   * const guestOf = app.query('guestOf', (db, { seat }: { seat: number }) => {
   *   const row = db.first<{ guest: string }>('SELECT guest FROM seats WHERE seat = ?', seat);
   *   return row?.guest ?? null;
   * });
   */
  query<R, A extends object = NoArgs>(
    name: string,
    run: (db: Reader, args: A) => R & Sendable<R>,
  ): Query<A, Received<R>>;
  query<R, A extends object = NoArgs, V extends Validator<object> = (value: any) => A>(
    name: string,
    options: Options<V, R> & Description,
    run: (db: Reader, args: Output<V, A>) => R & Sendable<R>,
  ): Query<Input<V, A>, Received<R>>;

  /**
   * Adds a function for `tx.after`. No client can call it.
   * @example
   * const release = app.timer('release', (tx, { seat }: { seat: number }) => {
   *   tx.sql('DELETE FROM seats WHERE seat = ? AND NOT paid', seat);
   * });
   */
  timer<A extends object = NoArgs>(name: string, run: (tx: Transaction, args: A) => void): Timer<A>;
  timer<V extends Validator<object>>(
    name: string,
    options: { args: V } & Dropped,
    run: (tx: Transaction, args: Output<V>) => void,
  ): Timer<Input<V, never>>;

  /**
   * Adds a timer that runs at the times of `cron`, such as `0 3 * * *`. The default zone is UTC.
   * @example
   * app.every('clearHall', { cron: '0 3 * * *', zone: 'Europe/Berlin' }, (tx) => {
   *   tx.sql('DELETE FROM seats');
   * });
   */
  every(
    name: string,
    schedule: { cron: string; zone?: string },
    run: (tx: Transaction) => void,
  ): Timer<NoArgs>;

  /**
   * Adds a function that acts outside, on the leader's node. It can be async. After an exception, it
   * is tried again. `Refused` gives it up. Its result must be JSON, so not the `Response` of `fetch`.
   * @example
   * const charge = app.effect(
   *   'charge',
   *   { tries: 5, key: ({ seat }: { seat: number }) => `premiere/${seat}` },
   *   (effect, { seat }: { seat: number }) => payments.charge(seat, { idempotencyKey: effect.id }),
   * );
   */
  effect<R, A extends object = NoArgs>(
    name: string,
    run: ((effect: Attempt, args: A) => R | PromiseLike<R>) & SendsJson<R>,
  ): Effect<A, Received<R>>;
  effect<R, A extends object = NoArgs, V extends Validator<object> = (value: any) => A>(
    name: string,
    options: Options<V, R> & Retries & Pace & Keyed<Output<V, A>> & Dropped,
    run: ((effect: Attempt, args: Output<V, A>) => R | PromiseLike<R>) & SendsJson<R>,
  ): Effect<Input<V, A>, Received<R>, Output<V, A>>;

  /**
   * Adds a function that runs once when this effect has ended, with the effect's arguments.
   * @example
   * app.outcome('charged', charge, (tx, outcome, { seat }) => {
   *   tx.sql('UPDATE seats SET paid = ? WHERE seat = ?', outcome.error === null, seat);
   * });
   */
  outcome<R, Checked>(
    name: string,
    effect: Effect<never, R, Checked>,
    run: (tx: Transaction, outcome: Outcome<R>, args: Checked) => void,
  ): void;

  /**
   * Adds a process of many steps, as a generator: `function* (flow, args) { yield* flow.call(…) }`. Each
   * wake-up runs it from its beginning, so it must ask for the same steps each time. An ended workflow
   * is deleted after `keep`, by default seven days.
   * @example
   * const checkout = app.workflow('checkout', function* (flow, { seat }: { seat: number }) {
   *   try {
   *     yield* flow.receive(confirmed, { timeout: { minutes: 15 } });
   *     yield* flow.effect(charge, { seat });
   *   } catch (error) {
   *     if (!(error instanceof Refused)) throw error;
   *     flow.beginCompensation();
   *     yield* flow.call(release, { seat });
   *   }
   * });
   */
  workflow<R, A extends object = NoArgs>(
    name: string,
    run: ((flow: Flow<NoInfer<A>>, args: A) => Steps<R>) & SendsJson<R>,
  ): Workflow<A, Received<R>>;
  workflow<R, A extends object = NoArgs, V extends Validator<object> = (value: any) => A>(
    name: string,
    options: Options<V, R> & { keep?: Duration } & Dropped,
    run: ((flow: Flow<NoInfer<Input<V, A>>>, args: Output<V, A>) => Steps<R>) & SendsJson<R>,
  ): Workflow<Input<V, A>, Received<R>>;

  /**
   * Adds a type of message, for `tx.send` and `flow.receive`. Its content is one object, like arguments.
   * @example
   * const confirmed = app.message<{ by: string }>('confirmed');
   */
  message<A extends object = NoArgs>(name: string): Message<A>;
  message<V extends Validator<object>>(
    name: string,
    options: { args: V } & Dropped,
  ): Message<Input<V, never>, Output<V>>;

  /**
   * Answers Outrigger until standard input ends. From now on, standard output goes to its log.
   * @example
   * if (isMain(import.meta)) app.run(); // Start it with: outrigger dev -- node cinema.js
   */
  run(): void;
}

/**
 * `if (isMain(import.meta)) app.run()` lets tests and clients import the program. In a bundle, it tells
 * whether Outrigger has started the process.
 * @example
 * if (isMain(import.meta)) app.run();
 */
export function isMain(meta: object): boolean;

// ---- Workflows ----

/** `yield*` waits for it, once, and gives its result or throws its refusal. Until then, nothing happens. */
export interface Wait<R> {
  readonly title: string;
  [Symbol.iterator](): Steps<R>;
}

/**
 * A single step, which `all` and `first` also take.
 * @example
 * const payment = flow.effect(charge, { seat }); // Nothing has happened yet.
 * const receipt = yield* payment;
 */
export interface Step<R> extends Wait<R> {
  readonly kind: 'call' | 'effect' | 'sleep' | 'receive' | 'child';
  /** Whether it has ended with a result, even if it has lost in `first`. */
  readonly hasSucceeded: boolean;
  /** Throws unless it `hasSucceeded`. */
  readonly result: R;
}

/** What the generator of a workflow returns, and each generator that it calls with `yield*`. */
export type Steps<R = void> = Generator<Wait<unknown>, R, unknown>;

type ResultOf<S> = S extends Step<infer R> ? R : never;
type Position<Key> = Key extends `${infer At extends number}` ? At : number;

/** The steps of a workflow whose arguments are `Args`. Each of them can also throw `Cancelled`. */
export interface Flow<Args = any> {
  readonly id: string;
  /** When the last step has ended, or the workflow has started. It is the same in each replay. */
  readonly now: Date;
  /**
   * Runs a command or a timer of the app, exactly once. Throws its refusal.
   * @example
   * yield* flow.call(book, { seat, guest });
   */
  call<A, R>(command: Command<A, R>, args: NoInfer<A>): Step<R>;
  call<A>(timer: Timer<A>, args: NoInfer<A>): Step<null>;
  call<R>(command: Command<NoArgs, R>): Step<R>;
  call(timer: Timer<NoArgs>): Step<null>;
  /**
   * Runs an effect of the app, at least once. Throws `GivenUp`.
   * @example
   * const receipt = yield* flow.effect(charge, { seat });
   */
  effect<A, R>(effect: Effect<A, R, unknown>, args: NoInfer<A>): Step<R>;
  effect<R>(effect: Effect<NoArgs, R, unknown>): Step<R>;
  /**
   * Waits by the cluster's time.
   * @example
   * yield* flow.sleep({ days: 3 });
   */
  sleep(delay: Duration): Step<null>;
  /**
   * Gives the next message of this type, also one that has come earlier. Throws `TimedOut`.
   * @example
   * const { by } = yield* flow.receive(confirmed, { timeout: { minutes: 15 } });
   */
  receive<Checked>(
    message: Message<never, Checked>,
    options?: { timeout?: Duration | undefined },
  ): Step<Checked>;
  /**
   * Runs another workflow of the app. Throws its refusal.
   * @example
   * yield* flow.child(checkout, { seat });
   */
  child<A, R>(workflow: Workflow<A, R>, args: NoInfer<A>): Step<R>;
  child<R>(workflow: Workflow<NoArgs, R>): Step<R>;
  /**
   * Runs the steps at the same time. When all have ended, it gives their results, or throws the first refusal.
   * @example
   * const receipts = yield* flow.all(...[7, 8, 9].map((seat) => flow.effect(charge, { seat })));
   */
  all<S extends Step<unknown>[]>(...steps: S): Wait<{ [At in keyof S]: ResultOf<S[At]> }>;
  /**
   * Gives the position and the result of the step that ends first, and cancels the other steps.
   * @example
   * const [position] = yield* flow.first(flow.receive(confirmed), flow.sleep({ hours: 1 }));
   * if (position === 1) yield* flow.call(release, { seat });
   */
  first<S extends Step<unknown>[]>(
    ...steps: S
  ): Wait<{ [At in keyof S]: [position: Position<At>, result: ResultOf<S[At]>] }[number]>;
  /**
   * False for a workflow that has passed this place before the code had it. Write the name as a literal.
   * @example
   * // A step that the earlier version did not have.
   * if (flow.changed('grace period')) yield* flow.sleep({ minutes: 5 });
   * yield* flow.call(release, { seat });
   */
  changed(name: string): boolean;
  /**
   * Says that the steps from here on undo nothing, so that a cancellation can reach them. Call it after
   * you have handled a refusal, if the workflow goes on with its work.
   * @example
   * try {
   *   yield* flow.effect(charge, { seat });
   * } catch (error) {
   *   if (!(error instanceof GivenUp)) throw error;
   *   flow.beginCompensation();
   *   yield* flow.call(release, { seat });
   *   flow.endCompensation();
   * }
   * yield* flow.receive(confirmed);
   */
  endCompensation(): void;
  /**
   * Says that the next steps undo earlier ones, so that a cancellation waits for them, up to `endCompensation`.
   * @example
   * try {
   *   yield* flow.effect(charge, { seat });
   * } catch (error) {
   *   flow.beginCompensation();
   *   yield* flow.call(release, { seat });
   *   throw error;
   * }
   */
  beginCompensation(): void;
  /**
   * Begins the workflow again, with an empty journal. Its id and its unread messages stay.
   * @example
   * yield* flow.effect(charge, { seat });
   * yield* flow.sleep({ days: 30 });
   * yield* flow.again({ seat, guest }); // A subscription: its journal never grows beyond a month.
   */
  again(...args: NoArgs extends Args ? [args?: Args] : [args: Args]): Wait<never>;
}

export interface WorkflowStatus<R = unknown> {
  readonly id: string;
  readonly name: string;
  readonly state: 'running' | 'failed' | 'parked' | 'done' | 'refused' | 'cancelled' | 'dropped';
  /** `null` until the workflow is `done`. */
  readonly result: R | null;
  readonly error: string | null;
  /** The workflow was cancelled, but has ended without getting `Cancelled`. */
  readonly cancelledTooLate?: true;
}

// ---- Clients ----

export interface ClientOptions {
  /** For how long a request is repeated; by default 30,000. One try gets a quarter of it. */
  timeoutMs?: number | undefined;
  /** From `outrigger token`. Nodes on other machines need it, and HTTPS. */
  token?: string | undefined;
  /** In place of `token`: a file that is read again for each request. */
  tokenFile?: string | undefined;
  /** The certificates to trust, as PEM. With it, an endpoint `host:port` means HTTPS. */
  ca?: string | Uint8Array | undefined;
  /** In place of `ca`: a file such as `outrigger.pem`. */
  caFile?: string | undefined;
  /** A client certificate and its key, as PEM, in place of a token. */
  cert?: string | Uint8Array | undefined;
  key?: string | Uint8Array | undefined;
}

export interface CallOptions {
  /** For a day, the same command with this key gets its first answer again. */
  idempotencyKey?: string | undefined;
}

export interface WatchOptions {
  /** Ends the watch from outside its loop, which then throws the reason of the signal. */
  signal?: Signal | undefined;
}

/**
 * Calls the functions of an app. Create one client and keep it. It repeats a request until it has an
 * answer, and a command is applied once. Requests that are in progress together have no order.
 * @example
 * const client = new AppClient(['node1:6003', 'node2:6003', 'node3:6003'], { timeoutMs: 10_000 });
 */
export class AppClient {
  /**
   * An endpoint is `host:port` or a URL; one text can have several, with commas. The web server of
   * `outrigger.toml` needs no arguments.
   */
  constructor(endpoints?: string | readonly string[], options?: ClientOptions);
  /**
   * Rejects with the program's `Refused`, or with `CommandFailed`, `Unavailable`, `Committed` or `Unknown`.
   * @example
   * await client.call(book, { seat: 8, guest: 'bob' }, { idempotencyKey: 'request 4711' });
   */
  call<A, R>(command: Command<A, R>, args: NoInfer<A>, options?: CallOptions): Promise<R>;
  call<R>(command: Command<NoArgs, R>): Promise<R>;
  /**
   * Rejects with the program's `Refused`, or with `QueryFailed` or `Unavailable`.
   * @example
   * const guest = await client.query(guestOf, { seat: 7 });
   */
  query<A, R>(query: Query<A, R>, args: NoInfer<A>): Promise<R>;
  query<R>(query: Query<NoArgs, R>): Promise<R>;
  /**
   * Yields the result of a query now, and again whenever it has changed. To end it, leave the loop.
   * It moves to another node by itself, and never yields an older value after a newer one. A slow
   * loop skips values, and gets the newest. Throws what `query` rejects with.
   * @example
   * for await (const guest of client.watch(guestOf, { seat: 7 })) {
   *   if (guest === null) break; // The seat is free.
   * }
   */
  watch<A, R>(
    query: Query<A, R>,
    args: NoInfer<A>,
    options?: WatchOptions,
  ): AsyncGenerator<R, void, void>;
  watch<R>(query: Query<NoArgs, R>): AsyncGenerator<R, void, void>;
  /**
   * Waits for the requests in progress. Then it closes the session and the connections, except those of watches.
   * @example
   * await client.close();
   */
  close(): Promise<void>;
}

// ---- Web servers ----

/** `Request` and `Response`, if the project has the types of Node.js or of browsers. */
type WebRequest = typeof globalThis extends { Request: { prototype: infer R } } ? R : unknown;
type WebResponse = typeof globalThis extends { Response: { prototype: infer R } } ? R : unknown;

export interface WebOptions {
  /** The commands and queries that browsers may use. */
  functions: readonly { readonly kind: 'command' | 'query'; readonly name: string }[];
  /**
   * Arguments that come from your own check of the request, and never from the browser. If a check
   * returns `undefined` or `null`, the answer has the status 401.
   */
  trusted?: Readonly<Record<string, (request: WebRequest) => unknown>> | undefined;
}

/**
 * Returns a handler for paths that end with `call/NAME` or `query/NAME`.
 * @example
 * const api = webHandler(client, { functions: [book, guestOf] });
 */
export function webHandler(
  client: AppClient | Sandbox,
  options: WebOptions,
): (request: WebRequest) => Promise<WebResponse>;

/**
 * Serves HTTP, by default at the variables `HOST` and `PORT`. At SIGTERM, it finishes its requests,
 * and ends its streams of events.
 * @example
 * const server = await listen(webHandler(client, { functions: [guestOf] }), { port: 0 });
 * await server.close();
 */
export function listen(
  handler: (request: WebRequest) => WebResponse | Promise<WebResponse>,
  options?: { port?: number | undefined; host?: string | undefined },
): Promise<{ readonly port: number; close(): Promise<void> }>;

// ---- Tests ----

/** An effect that waits in a sandbox. */
export interface Waiting<Checked = unknown, R = unknown> {
  readonly id: string;
  readonly name: string;
  readonly args: Checked;
  /** Only for the compiler. */
  readonly result?: R;
}

/**
 * Runs an app on empty tables, with the node's own code. It needs `outrigger` on the PATH. Time
 * passes only in `advance`, and no effect runs. The test gets all exceptions, also those of timers.
 * @example
 * const cinema = new Sandbox(app, { now: new Date('2027-03-01T18:00Z') });
 */
export class Sandbox {
  /**
   * By default, the time begins on 1 January 2026. `data` is a file of `outrigger export`: the tables
   * begin as a copy of it, and the newer migrations run on that.
   */
  constructor(app: App, options?: { now?: Date; data?: string });
  readonly now: Date;
  /**
   * Runs a command, and returns its result. Throws what the command throws.
   * @example
   * cinema.call(book, { seat: 8, guest: 'bob' });
   * assert.throws(() => cinema.call(book, { seat: 8, guest: 'eve' }), Refused);
   */
  call<A, R>(
    command: Command<A, R>,
    args: NoInfer<A>,
    options?: CallOptions & { caller?: string | undefined },
  ): R;
  call<R>(command: Command<NoArgs, R>): R;
  /**
   * Runs a query, and returns its result.
   * @example
   * assert.equal(cinema.query(guestOf, { seat: 7 }), 'ann');
   */
  query<A, R>(query: Query<A, R>, args: NoInfer<A>): R;
  query<R>(query: Query<NoArgs, R>): R;
  /**
   * Reads, as `outrigger sql` does.
   * @example
   * assert.deepEqual(cinema.sql('SELECT guest FROM seats WHERE seat = ?', 7), [['ann']]);
   */
  sql(statement: string, ...values: SqlParameter[]): SqlValue[][];
  /**
   * Prepares rows or tables for a test, and commits at once. Returns how many rows it has changed.
   * @example
   * cinema.execute('INSERT INTO seats (seat, guest) VALUES (?, ?)', 8, 'bob');
   */
  execute(statement: string, ...values: SqlParameter[]): number;
  /**
   * Like `workflow` of a query, but with the whole text of a failure.
   * @example
   * assert.equal(cinema.workflow('checkout/7')?.state, 'running');
   */
  workflow<R = unknown>(id: string): WorkflowStatus<R> | null;
  /**
   * Lets time pass. Each timer fires at its own time.
   * @example
   * cinema.advance({ minutes: 15 });
   * assert.equal(cinema.query(guestOf, { seat: 7 }), null);
   */
  advance(time: Duration): void;
  /**
   * Returns the effects that wait, the oldest first: all, or those of one function.
   * @example
   * assert.deepEqual(cinema.effects(charge).map((it) => it.args.seat), [7]);
   */
  effects(): Waiting[];
  effects<R, Checked>(effect: Effect<never, R, Checked>): Waiting<Checked, R>[];
  /**
   * Ends an effect, as if it had returned `result`, or was given up with `error`.
   * @example
   * for (const it of cinema.effects(charge)) cinema.finish(it, { error: 'the card was declined' });
   */
  finish<W extends Waiting>(effect: W, end?: { result: W['result'] } | { error: string }): void;
  /**
   * Goes on with another version of the app, and runs its new migrations. If a waiting workflow does
   * not fit that version, it throws, and the old version stays.
   * @example
   * cinema.upgrade(nextVersion.app);
   */
  upgrade(app: App): void;
  /**
   * Deletes the tables.
   * @example
   * cinema.close();
   */
  close(): void;
}

// ---- Errors ----

/** The command was not applied, and will not be. A program throws it for a request that it declines.
 * A client gets the class, the message, and the attributes that the class lists, as in `static forClients = ['status']`. */
export class Refused extends Error {}
/** A statement would break UNIQUE, CHECK, NOT NULL or a foreign key, or a trigger refuses it. */
export class ConstraintFailed extends Refused {}
/** `one` has found no row. */
export class NotFound extends Refused {}
/** The validator has not accepted the arguments. */
export class InvalidArguments extends Refused {}
/** SQL or JSON cannot hold this value, such as NaN, or an integer of more than 64 bits. */
export class InvalidValue extends Refused {}
/** The idempotency key belongs to another command. */
export class KeyReused extends Refused {}
/** The effect of a step has used up its tries, or has thrown `Refused`. It may still have happened. */
export class GivenUp extends Refused {}
/** Throw it in an effect to say when the next try comes: after a second at least, and a day at most. */
export class RetryLater extends Error {
  constructor(delay: Duration, reason?: string);
}
/** No message has come within the timeout of `flow.receive`. */
export class TimedOut extends Refused {}
/** The workflow was cancelled. It gets this once, and can then undo its steps. */
export class Cancelled extends Refused {}
/** A workflow with this id is running, or has ended and is still kept. */
export class WorkflowExists extends Refused {}
/** The workflow for a message does not exist, or has ended. */
export class NoWorkflow extends Refused {}
/** The workflow has too many messages that it has not read. */
export class TooManyMessages extends Refused {}
/** The command has thrown an exception, or has taken too long. It has changed nothing. */
export class CommandFailed extends Refused {}
/** The query has thrown an exception, or has taken too long. */
export class QueryFailed extends Refused {}
/** No node took the request in time. It was not applied, and may work later. */
export class Unavailable extends Refused {}
/** The command is in the log, but its result is not available. Do not send it again. */
export class Committed extends Error {}
/** The command may have been applied, or may be applied later. */
export class Unknown extends Error {}
/** The statement is wrong, or not allowed. */
export class SqlError extends Error {}
