// Only compiled. The compiler fails if a line after @ts-expect-error has no error.

import {
  App,
  AppClient,
  type Flow,
  Refused,
  Sandbox,
  type SqlValue,
  type StandardSchema,
  type Steps,
  type Workflow,
} from 'outrigger';

type Same<A, B> =
  (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false;
/** `is<T>()(value)` compiles only if the value has exactly this type. */
declare function is<T>(): <U>(value: U, ...wrong: Same<T, U> extends true ? [] : [never]) => void;

interface Hold {
  seat: number;
  guest: string | null;
}
declare const schema: StandardSchema<
  { seat: string; guest?: string },
  { seat: number; guest: string }
>;
declare const callableSchema: StandardSchema<{ seat: number }> & ((value: unknown) => Error);
declare const holdSchema: StandardSchema<Hold>;
class Taken extends Refused {
  constructor(readonly seat: number) {
    super(`${seat} is taken`);
  }
}

const app = new App('types', { migrations: 'migrations', refusals: [Taken] });
new App('named', { migrations: 'migrations', refusals: { Taken }, times: 'sqlite' });
// @ts-expect-error
new App('named', { migrations: 'migrations', times: 'iso' });
new App('named', { migrations: 'migrations', edition: 2027 });
// @ts-expect-error
new App('named', { migrations: 'migrations', edition: 2026 });
const [client, box] = [new AppClient(), new Sandbox(app)];

const seatsOf = app.query('seats_of', (_db, { guest }: { guest: string }) => [guest.length]);
for await (const it of client.watch(seatsOf, { guest: 'ann' }, {})) is<number[]>()(it);
for await (const it of client.watch(app.query('free', () => 7 as number))) is<number>()(it);
// @ts-expect-error
client.watch(seatsOf);
// @ts-expect-error
client.watch(seatsOf, { guest: 7 });
// @ts-expect-error
client.watch(app.command('no_query', () => 7));

// Callers give the input of a schema, and the command gets its output.
const hold = app.command('hold', { args: schema }, (tx, args) => {
  is<{ seat: number; guest: string }>()(args);
  return tx.one<Hold>('', args.seat, tx.now, 1n, true, new Uint8Array());
});
is<Hold>()(await client.call(hold, { seat: '7' }, { idempotencyKey: 'k' }));
is<Hold>()(box.call(hold, { seat: '7' }, { caller: 'kiosk' }));
// @ts-expect-error
client.call(hold, { seat: 7 });
// @ts-expect-error
client.call(hold, { seat: '7', gust: 'ann' });
// @ts-expect-error
client.call(hold);
// @ts-expect-error
client.query(hold, { seat: '7' });

// Other ways to give the arguments a type.
const byFunction = app.query('a', { args: (it) => ({ n: Number(it.n) }) }, (_, { n }) => n);
const byCallable = app.query('b', { args: callableSchema }, (_, { seat }) => seat);
const byAnnotation = app.query('c', (_, args: Hold) => args.guest);
const described = app.query('d', { description: 'd' }, (_, args: { n?: number }) => [args.n ?? 0]);
const without = app.query('e', (db) => db.first(holdSchema, ''));
is<number>()(box.query(byFunction, { n: 1 }));
is<number>()(box.query(byCallable, { seat: 1 }));
is<string | null>()(box.query(byAnnotation, { seat: 1, guest: null }));
is<number[]>()(box.query(described));
is<Hold | null>()(box.query(without));
// @ts-expect-error
box.query(byFunction, { n: '1' });
// @ts-expect-error
box.query(described, { n: '1' });
// @ts-expect-error
box.query(without, { n: 1 });

// Results have the type in which they arrive.
is<null>()(box.call(app.command('f', () => {})));
is<{ id: number | bigint }>()(box.call(app.command('g', () => ({ id: 1n }))));
is<string | null>()(box.call(app.command('h', (): string | undefined => undefined)));
is<Hold>()(box.call(app.command('i', { result: holdSchema }, (tx) => tx.one<Hold>(''))));
is<boolean>()(box.call(app.command('j', (tx) => tx.cancel(null))));
is<unknown>()(box.call(app.command('k', (): unknown => 1)));
// @ts-expect-error
app.command('l', async () => 1);
// @ts-expect-error
app.command('m', { args: schema }, (tx) => ({ at: [tx.now] }));
// @ts-expect-error
app.command('n', { result: holdSchema }, () => 'a text');
// @ts-expect-error
app.query('o', (db) => db.all<{ isSold: boolean }>(''));
// @ts-expect-error
app.query('p', (db) => db.sql('', undefined).length);
app.query('batch', (db) => {
  is<SqlValue[][][]>()(db.batch([''], ['', 1, 'a'], ...[1, 2].map((id) => ['', id] as const)));
  // @ts-expect-error
  db.batch('');
});
// @ts-expect-error
app.query('q', (db) => db.after(1, hold, { seat: '7' }));

// Timers, effects and outcomes.
const tick = app.timer('tick', (tx, { n }: { n: number }) => {
  tx.after({ minutes: 5 }, tick, { n: n + 1 });
});
const mail = app.effect(
  'mail',
  { args: schema, tries: 3 },
  async (effect, { seat }) => effect.id + seat,
);
app.outcome('mailed', mail, (_, outcome, args) => {
  is<number>()(args.seat);
  if (outcome.error === null) is<string>()(outcome.result);
});
// Such an effect would be done, and its outcome would get an error.
// @ts-expect-error
app.effect('r', async () => ({ json: () => 1 }));
// @ts-expect-error
app.effect('s', { tries: 1 }, () => new Date());
is<null | undefined>()(box.effects(app.effect('t', async () => {}))[0].result);
is<Hold | undefined>()(box.effects(app.effect('u', async (_, it: Hold) => it))[0].result);
is<number | undefined>()(box.effects(app.effect('v', () => Math.random()))[0].result);
app.effect('w', { result: holdSchema }, async () => JSON.parse(''));
app.effect('x', { result: holdSchema }, async () => ({ seat: 1, guest: null }));
app.effect('y', async () => {
  throw new Refused('no');
});
app.effect('z', (_, { n }: { n: number }) => (n ? Promise.resolve('a') : 'b'));
app.every('daily', { cron: '0 3 * * *' }, (tx) => {
  tx.after(1000, hold, { seat: '7' });
  tx.effect(mail, { seat: '7' });
  // @ts-expect-error
  tx.after(1000, tick, { n: '1' });
  // @ts-expect-error
  tx.after({ minute: 1 }, tick, { n: 1 });
  // @ts-expect-error
  tx.after(1000, mail, { seat: '7' });
  // @ts-expect-error
  tx.effect(mail);
});
// @ts-expect-error
client.call(tick, { n: 1 });
const [waiting] = box.effects(mail);
is<string>()(waiting.args.guest);
box.finish(waiting, { result: 'sent' });
// @ts-expect-error
box.finish(waiting, { result: 7 });

// Effects that share a process.
const paced = app.effect(
  'paced',
  { atOnce: 200, perSecond: 0.5, timeout: { seconds: 3 } },
  (it) => it.signal.aborted,
);
// @ts-expect-error
app.effect('slow', { timeout: '3s' }, () => {});

// Workflows.
const approval = app.message<{ by: string }>('Approval');
const seated = app.message('Seated', { args: schema });
const ping = app.message('Ping');
const nap = app.workflow('nap', function* (flow) {
  yield* flow.sleep({ days: 1 });
});
const round = app.workflow(
  'round',
  { args: schema, keep: { days: 1 } },
  function* (flow, { seat }) {
    if (seat > 9) return seat;
    // @ts-expect-error
    yield* flow.again({ seat });
    // @ts-expect-error
    yield* flow.again();
    return yield* flow.again({ seat: `${seat + 1}` });
  },
);
function* part(flow: Flow, seat: string): Steps<string> {
  return yield* flow.effect(mail, { seat });
}
const order = app.workflow('order', function* (flow, { seat }: { seat: string }) {
  is<Date>()(flow.now);
  is<Hold>()(yield* flow.call(hold, { seat }));
  is<null>()(yield* flow.call(tick, { n: 1 }));
  is<boolean>()(yield* flow.effect(paced));
  is<{ by: string }>()(yield* flow.receive(approval, { timeout: { days: 7 } }));
  is<{ seat: number; guest: string }>()(yield* flow.receive(seated));
  is<number>()(yield* flow.child(round, { seat }));
  is<[null, string]>()(yield* flow.all(flow.child(nap), flow.effect(mail, { seat })));
  is<Hold[]>()(yield* flow.all(...[seat].map((seat) => flow.call(hold, { seat }))));
  const [position, result] = yield* flow.first(flow.receive(approval), flow.sleep(5));
  if (position === 0) is<string>()(result.by);
  else is<null>()(result);
  is<number>()((yield* flow.first(...[1, 2].map((ms) => flow.sleep(ms))))[0]);
  const loser = flow.effect(mail, { seat });
  yield* flow.first(loser, flow.sleep(5));
  if (loser.hasSucceeded) is<string>()(loser.result);
  flow.beginCompensation();
  flow.endCompensation();
  if (flow.changed('more')) yield* flow.again({ seat });
  // @ts-expect-error
  yield* flow.again({ seat: 7 });
  // @ts-expect-error
  yield* flow.call(hold, { seat: 7 });
  // @ts-expect-error
  yield* flow.call(hold);
  // @ts-expect-error
  yield* flow.call(without);
  // @ts-expect-error
  yield* flow.effect(hold, { seat });
  // @ts-expect-error
  yield* flow.all(flow.all(flow.sleep(1)));
  // @ts-expect-error
  yield* flow.first(part(flow, seat));
  return yield* part(flow, seat);
});
is<Workflow<{ seat: string }, string>>()(order);
// @ts-expect-error
app.workflow('w1', async () => 1);
// @ts-expect-error
app.workflow('w2', async function* (flow) {
  yield flow.sleep(1);
});
// @ts-expect-error
app.workflow('w3', function* () {
  yield Promise.resolve();
});
// @ts-expect-error
app.workflow('w4', function* (flow) {
  yield* flow.sleep(1);
  return flow.now;
});
app.command('begin', (tx) => {
  is<string>()(tx.start(order, { seat: '7' }, { id: 'order/7' }));
  tx.send(tx.start(nap), ping);
  tx.send('order/7', approval, { by: 'ann' });
  tx.send('order/7', seated, { seat: '7' });
  is<boolean>()(tx.cancelWorkflow('order/7'));
  // @ts-expect-error
  tx.start(order, { seat: 7 });
  // @ts-expect-error
  tx.start(order);
  // @ts-expect-error
  tx.send('order/7', approval, { by: 7 });
  // @ts-expect-error
  tx.send('order/7', approval);
});
app.query('progress', (db) => db.workflow('order/7'));
is<string | null | undefined>()(box.workflow<string>('order/7')?.result);
// @ts-expect-error
client.call(order, { seat: '7' });
