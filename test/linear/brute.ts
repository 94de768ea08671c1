/**
 * A brute-force linearizability check that follows the definition directly. It tries every order of every subset of
 * operations that includes all those that returned. It is feasible only for tiny histories, and is the reference for
 * testing check.ts.
 */
import type { Recorded } from './check.ts';
import type { CounterOp, DecreeOp, LogOp } from './models.ts';

/** A sequential specification: returns whether the operations, run in this order, produce their recorded results. */
export type Plays<Op> = (order: readonly Op[]) => boolean;

export function isLinearizable<Op>(history: readonly Recorded<Op>[], plays: Plays<Op>): boolean {
  const optional = history.filter(({ returnedMs }) => returnedMs === undefined);
  const sure = history.filter(({ returnedMs }) => returnedMs !== undefined);
  for (let some = 0; some < 2 ** optional.length; some++) {
    const chosen = [...sure, ...optional.filter((_, at) => ((some >> at) & 1) === 1)];
    for (const order of orders(chosen)) if (isInTime(order) && plays(order.map(({ op }) => op))) return true;
  }
  return false;
}

function* orders<T>(items: readonly T[]): Generator<readonly T[]> {
  if (items.length === 0) yield [];
  for (const [at, first] of items.entries())
    for (const rest of orders([...items.slice(0, at), ...items.slice(at + 1)])) yield [first, ...rest];
}

/** Whether the order respects real time: no operation comes before one that had returned before it was called. */
function isInTime(order: readonly Recorded<unknown>[]): boolean {
  return order.every((one, at) =>
    order.slice(at + 1).every((later) => !((later.returnedMs ?? Infinity) < one.calledMs)),
  );
}

/**
 * The specification of a log, as an array. Slots without a value may hold anything, and an append with an unknown
 * outcome may take any free slot below `slotsMax`.
 */
export function playsLog(slotsMax: number): Plays<LogOp> {
  const plays = (order: readonly LogOp[], log: readonly (string | undefined)[]): boolean => {
    const [op, ...rest] = order;
    if (op === undefined) return true;
    switch (op.kind) {
      case 'append': {
        const slots = op.slot === undefined ? Array.from({ length: slotsMax }, (_, slot) => slot) : [op.slot];
        return slots.some((slot) => slot >= log.length && plays(rest, filled(log, slot, op.value)));
      }
      case 'read': {
        const shown = log.flatMap((value, slot) =>
          value !== undefined && slot >= op.from && slot < op.next ? [`${slot}=${value}`] : [],
        );
        const returned = op.entries.map(({ slot, value }) => `${slot}=${value}`);
        const isBelow = op.end === undefined || lengthOf(log) <= op.end;
        return isBelow && shown.join() === returned.join() && plays(rest, filled(log, op.next - 1, undefined));
      }
      case 'end':
        return lengthOf(log) <= op.end && plays(rest, log);
    }
  };
  return (order) => plays(order, []);
}

/** Returns the log extended up to `slot`, with `value` in that slot and no value in the new slots before it. */
function filled(log: readonly (string | undefined)[], slot: number, value: string | undefined): (string | undefined)[] {
  const after = [...log];
  while (after.length <= slot) after.push(undefined);
  if (value !== undefined) after[slot] = value;
  return after;
}

function lengthOf(log: readonly (string | undefined)[]): number {
  return log.findLastIndex((value) => value !== undefined) + 1;
}

/** The specification of a decree: a write-once variable. */
export const playsDecree: Plays<DecreeOp> = (order) => {
  let value: string | undefined;
  for (const op of order) {
    if (op.kind === 'decide') value ??= op.value;
    if ((op.kind === 'look' || op.chosen !== undefined) && op.chosen !== value) return false;
  }
  return true;
};

/** The specification of a counter. */
export const playsCounter: Plays<CounterOp> = (order) => {
  let value = 0;
  for (const op of order) {
    if (op.kind === 'add') value += op.by;
    if (op.value !== undefined && op.value !== value) return false;
  }
  return true;
};
