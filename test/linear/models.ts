/** Sequential specifications of what Synod offers its clients: a log of values, a decree, and a counter. */
import type { Model, Recorded } from './check.ts';

/** An operation on a log, with its result. Every proposal must have a distinct value. */
export type LogOp =
  /** `slot` is the acknowledged slot; undefined if the outcome is unknown. */
  | { readonly kind: 'append'; readonly value: string; readonly slot: number | undefined }
  /**
   * A read of the slots from `from` up to but excluding `next`, all of which are chosen. If `end` is set, no previously
   * acknowledged value is in that slot or above.
   */
  | {
      readonly kind: 'read';
      readonly from: number;
      readonly next: number;
      readonly end: number | undefined;
      readonly entries: readonly Shown[];
    }
  | { readonly kind: 'end'; readonly end: number };

/** A value that a read returned, and its slot. */
export interface Shown {
  readonly slot: number;
  readonly value: string;
}

/** A log operation prepared for the search, in which an append lists every slot that it may have taken. */
export type PlacedOp =
  | Exclude<LogOp, { readonly kind: 'append' }>
  | { readonly kind: 'append'; readonly value: string; readonly slots: readonly number[] };

/**
 * The state of a log. All slots below `free` are chosen; those without a value hold no-ops, session openings or
 * duplicates.
 */
export interface LogState {
  readonly free: number;
  readonly last: Place | undefined;
}

/**
 * A node in the linked list of a log's values. Nodes are interned, so logs with the same values share them and `id`
 * identifies the whole list.
 */
interface Place extends Shown {
  readonly id: number;
  readonly before: Place | undefined;
}

/**
 * Returns the model of a log. An acknowledged slot is verified: it must still be free when the append takes effect, and
 * every later read of it must show the value.
 */
export function logModel(): Model<LogState, PlacedOp> {
  const places = new Map<string, Place>();
  const put = (before: Place | undefined, slot: number, value: string): Place => {
    const name = `${before?.id ?? -1}/${slot}/${value}`;
    const place = places.get(name) ?? { slot, value, before, id: places.size };
    places.set(name, place);
    return place;
  };
  return {
    initial: { free: 0, last: undefined },
    key: ({ free, last }) => `${free}/${last?.id ?? -1}`,
    rank: rankOf,
    step(state, op) {
      switch (op.kind) {
        case 'append':
          return op.slots
            .filter((slot) => slot >= state.free)
            .map((slot) => ({ free: slot + 1, last: put(state.last, slot, op.value) }));
        case 'read':
          if (op.end !== undefined && endOf(state) > op.end) return [];
          // The slots that were read are chosen, so no later append can use them.
          return isShown(state, op) ? [{ free: Math.max(state.free, op.next), last: state.last }] : [];
        case 'end':
          return endOf(state) > op.end ? [] : [state];
      }
    },
  };
}

/** Ranks appends by slot, and each read just before the first append that it does not show. */
function rankOf(op: PlacedOp): number {
  if (op.kind === 'append') return Math.min(...op.slots);
  return (op.kind === 'end' ? op.end : Math.max(op.next, op.end ?? 0)) - 0.5;
}

/** The slot above the last value. */
function endOf({ last }: LogState): number {
  return last === undefined ? 0 : last.slot + 1;
}

/** Whether a read shows what the log holds between its bounds, neither more nor less. */
function isShown({ last }: LogState, { from, next, entries }: Extract<PlacedOp, { kind: 'read' }>): boolean {
  let place = last;
  while (place !== undefined && place.slot >= next) place = place.before;
  for (let at = entries.length - 1; at >= 0; at--) {
    const shown = entries[at] as Shown;
    if (place?.slot !== shown.slot || place.value !== shown.value) return false;
    place = place.before;
  }
  return place === undefined || place.slot < from;
}

/**
 * Prepares a log's history for the search. An append with an unknown outcome gets the slots in which reads show its
 * value. If no read shows it, it is dropped, because it may never have happened.
 */
export function placed(history: readonly Recorded<LogOp>[]): Recorded<PlacedOp>[] {
  const slotsOf = new Map<string, Set<number>>();
  for (const { op } of history)
    if (op.kind === 'read')
      for (const { slot, value } of op.entries) slotsOf.set(value, (slotsOf.get(value) ?? new Set()).add(slot));
  return history.flatMap((each): Recorded<PlacedOp>[] => {
    const { op } = each;
    if (op.kind !== 'append') return [{ ...each, op }];
    const slots = op.slot === undefined ? [...(slotsOf.get(op.value) ?? [])] : [op.slot];
    return slots.length === 0 ? [] : [{ ...each, op: { kind: 'append', value: op.value, slots } }];
  });
}

/**
 * An operation on a decree, with its result. `chosen` is undefined if the outcome is unknown or, for a `look`, if
 * nothing was chosen yet.
 */
export type DecreeOp =
  | { readonly kind: 'decide'; readonly value: string; readonly chosen: string | undefined }
  | { readonly kind: 'look'; readonly chosen: string | undefined };

/** The model of a decree: the first proposal to take effect sets the value for ever. */
export const DECREE: Model<string | undefined, DecreeOp> = {
  initial: undefined,
  key: (state) => (state === undefined ? '' : `=${state}`),
  // Try the reads that saw nothing first, then the winning proposal, then the other proposals, then the remaining
  // reads.
  rank: (op) => (op.kind === 'look' ? (op.chosen === undefined ? 0 : 3) : op.value === op.chosen ? 1 : 2),
  step(state, op) {
    if (op.kind === 'look') return op.chosen === state ? [state] : [];
    const chosen = state ?? op.value;
    return op.chosen === undefined || op.chosen === chosen ? [chosen] : [];
  },
};

/** An operation on a counter. `value` is its result; undefined if the outcome is unknown. */
export type CounterOp =
  | { readonly kind: 'add'; readonly by: number; readonly value: number | undefined }
  | { readonly kind: 'get'; readonly value: number };

/**
 * Returns the model of a counter that only grows, so results reveal the order. The counter must pass through every
 * value seen in `history`, so an addition with an unknown outcome is not tried if it would skip one. Otherwise the
 * search would try all subsets of such additions in vain.
 */
export function counterModel(history: readonly Recorded<CounterOp>[]): Model<number, CounterOp> {
  const named = history.flatMap(({ op }) => {
    if (op.value === undefined) return [];
    return op.kind === 'get' ? [op.value] : [op.value - op.by, op.value];
  });
  named.sort((a, b) => a - b);
  return {
    initial: 0,
    key: String,
    rank: (op) => (op.kind === 'get' ? op.value + 0.5 : (op.value ?? Infinity)),
    likeness: (op) => (op.kind === 'add' && op.value === undefined ? op.by : undefined),
    step(state, op) {
      if (op.kind === 'get') return op.value === state ? [state] : [];
      const next = state + op.by;
      if (op.value !== undefined) return op.value === next ? [next] : [];
      return next <= (named.find((value) => value > state) ?? state) ? [next] : [];
    },
  };
}
