// Runs the programs of drawn_work.py on a node. It follows judge_work_app.py, which has the reasons.
'use strict';

const { App, Cancelled, GivenUp, NoWorkflow, Refused, RetryLater } = require('outrigger');

class OwnRefused extends Refused {}
class OwnNoWorkflow extends NoWorkflow {}

const OWN_REFUSALS = { Refused, OwnRefused, OwnNoWorkflow };
const settings = JSON.parse(process.env.JUDGE_SETTINGS);
const refusals = { OwnRefused, OwnNoWorkflow };
const app = new App('work', { migrations: { 1: settings.tables }, refusals });
const stopMessage = app.message('Stop');

// --- The bank ------------------------------------------------------------------------------------

async function askBank(effect, action, payment) {
  const body = JSON.stringify([action, effect.id, payment]);
  const answer = await fetch(settings.bank, { method: 'POST', body });
  const text = await answer.text();
  if (answer.status === 402) throw new Refused('declined');
  if (answer.status === 429)
    throw new RetryLater({ seconds: Number(answer.headers.get('Retry-After')) });
  if (!answer.ok) throw new Error(`the bank has answered ${answer.status}`);
  return text;
}

const pay = app.effect('pay', { atOnce: 1000 }, (effect, { payment }) =>
  askBank(effect, 'charge', payment),
);
const refund = app.effect('refund', { atOnce: 20 }, (effect, { payment }) =>
  askBank(effect, 'refund', payment),
);
const charge = app.effect('charge', { atOnce: 20 }, (effect, { program }) =>
  askBank(effect, 'charge', program.payments[0]),
);
const takeBack = app.effect('take_back', { atOnce: 20 }, (effect, { program }) =>
  askBank(effect, 'refund', program.payments[0]),
);

// --- The booking ---------------------------------------------------------------------------------

function book(tx, { error, receipt }) {
  tx.sql('INSERT INTO bookings VALUES (?)', receipt);
  if (error in OWN_REFUSALS) throw new OWN_REFUSALS[error]('it was refunded');
  if (!tx.one('SELECT has_errors FROM switch').has_errors) return;

  if (error === 'exception') throw new RangeError(receipt);
  if (error === 'ConstraintFailed') tx.sql('UPDATE switch SET has_errors = NULL');
  if (error === 'InvalidValue') tx.sql('SELECT ?', NaN);
  if (error === 'NotFound') tx.one('SELECT 1 FROM switch WHERE has_errors = 2');
  if (error === 'NoWorkflow') tx.send('ended', stopMessage);
  if (error === 'WorkflowExists') tx.start(idle, {}, { id: 'full' });
  if (error === 'TooManyMessages') tx.send('full', stopMessage);
}

function objectToIt() {
  throw new OwnRefused('for a handler');
}

const bookStep = app.timer('book', book);
const objectStep = app.timer('object_to_it', objectToIt);

// --- Timers, schedules and outcome functions -----------------------------------------------------

function settle(tx, { program, receipt }) {
  const booking = { error: program.error, receipt };
  if (program.handling === 'caught') {
    try {
      tx.savepoint(() => book(tx, booking));
    } catch (error) {
      if (!(error instanceof Refused)) throw error;
      tx.effect(refund, { payment: program.payments[0] });
    }
  } else if (program.handling === 'in a handler') {
    try {
      objectToIt();
    } catch {
      book(tx, booking);
    }
  } else book(tx, booking);
}

const settleTimer = app.timer('settle', settle);

function handToCarrier(tx, { program, receipt }) {
  if (program.carrier === 'timer') tx.after({ ms: 100 }, settleTimer, { program, receipt });
  else if (program.carrier === 'schedule')
    tx.sql('INSERT INTO due VALUES (?, ?)', program.error, receipt);
  else settle(tx, { program, receipt });
}

app.outcome('charged', charge, (tx, { result: receipt }, { program }) => {
  if (receipt === null) return;
  if (program.error in OWN_REFUSALS) tx.effect(takeBack, { program, receipt });
  else handToCarrier(tx, { program, receipt });
});
app.outcome('taken_back', takeBack, (tx, _, args) => handToCarrier(tx, args));

for (const error of settings.errors) {
  app.every(`sweep_${error}`, { cron: '*/2 * * * * *' }, (tx) => {
    for (const [receipt] of tx.sql('DELETE FROM due WHERE error = ? RETURNING receipt', error))
      book(tx, { error, receipt });
  });
}

const nothing = app.effect('nothing', { atOnce: 20 }, () => {});
app.every('tick', { cron: '* * * * * *' }, (tx) => {
  tx.sql('INSERT INTO ticks VALUES (?, ?)', tx.effect(nothing), tx.now.getTime() / 1000);
});

// --- Workflows -----------------------------------------------------------------------------------

function* collect(flow, { rival, payments }, receipts) {
  const steps = payments.map((payment) => flow.effect(pay, { payment }));
  if (rival === 'none' || rival === 'cancellation') {
    receipts.set(payments[0], yield* steps[0]);
    if (rival === 'cancellation') yield* flow.receive(stopMessage);
  } else if (rival === 'message' || rival === 'sleep') {
    const other = rival === 'message' ? flow.receive(stopMessage) : flow.sleep({ hours: 1 });
    const [position, receipt] = yield* flow.first(steps[0], other);
    if (position !== 0) return;
    receipts.set(payments[0], receipt);
    if (rival === 'message') yield* flow.receive(stopMessage);
  } else {
    yield* flow.first(...steps);
    for (const [at, step] of steps.entries())
      if (step.hasSucceeded) receipts.set(payments[at], step.result);
  }
}

function* settleInSteps(flow, program, receipts) {
  const refundsAll = program.error in OWN_REFUSALS;
  if (refundsAll) for (const payment of program.payments) yield* flow.effect(refund, { payment });

  for (const [payment, receipt] of receipts) {
    const booking = { error: program.error, receipt };
    if (program.handling === 'caught') {
      try {
        yield* flow.call(bookStep, booking);
      } catch (error) {
        if (!(error instanceof Refused)) throw error;
        flow.beginCompensation();
        yield* flow.effect(refund, { payment });
      }
    } else if (program.handling === 'in a handler') {
      try {
        yield* flow.call(objectStep);
      } catch (error) {
        if (!(error instanceof OwnRefused)) throw error;
        flow.beginCompensation();
        yield* flow.call(bookStep, booking);
      }
    } else yield* flow.call(bookStep, booking);
  }

  for (const payment of program.payments)
    if (!receipts.has(payment) && !refundsAll) yield* flow.effect(refund, { payment });
}

const sale = app.workflow('sale', function* (flow, { program }) {
  const receipts = new Map();
  try {
    yield* collect(flow, program, receipts);
  } catch (error) {
    if (error instanceof Cancelled) yield* settleInSteps(flow, program, receipts);
    if (!(error instanceof GivenUp)) throw error;
    flow.endCompensation();
  }
  yield* settleInSteps(flow, program, receipts);
});

const parent = app.workflow('parent', function* (flow, { program }) {
  try {
    yield* flow.child(sale, { program });
  } catch (error) {
    if (error instanceof Refused && program.handling === 'caught by the parent') {
      flow.beginCompensation();
      for (const payment of program.payments) yield* flow.effect(refund, { payment });
    }
    throw error;
  }
});

const idle = app.workflow('idle', function* (flow) {
  if (flow.id === 'full') yield* flow.sleep({ days: 365 });
});

// --- Commands ------------------------------------------------------------------------------------

app.command('prepare', (tx) => {
  tx.sql('INSERT INTO switch VALUES (1)');
  tx.start(idle, {}, { id: 'ended' });
  tx.start(idle, {}, { id: 'full' });
  for (let count = 0; count < 1000; count += 1) tx.send('full', stopMessage);
});

app.command('begin', (tx, { program }) => {
  tx.sql('INSERT INTO starts VALUES (?)', program.id);
  if (program.carrier === 'workflow') tx.start(sale, { program });
  else if (program.carrier === 'child') tx.start(parent, { program });
  else tx.effect(charge, { program });
  return tx.index;
});

app.command('interrupt', (tx, { stop, cancel }) => {
  for (const id of stop) tx.send(id, stopMessage);
  for (const id of cancel) tx.cancelWorkflow(id);
});

app.run();
