/**
 * Serializes a state machine's state, so that two machines with equal text behave the same from then on. This reads
 * private fields, which copy.ts turns into public ones in the copy that the checker runs.
 */

/**
 * The start of model time, in milliseconds. It is large so that timestamps can be told from other numbers by their
 * size.
 */
export const TIME_BEGIN = 1e12;
/** The length of one tick, in milliseconds. It is longer than every timer, so a tick fires all pending timers. */
export const TIME_JUMP = 1e9;
const TIME_MIN = 1e11;

/**
 * Fields left out of the state, because they never affect behaviour in these worlds:
 * - constant options and ports, and scratch data of a single step;
 * - when a leader was last seen (the grace period is 0), heartbeats (never delivered) and the probe (switched off);
 * - journal positions and their counters, because the journal's contents are in the node's key already (nodes.ts).
 */
const IGNORED = new Set([
  ...['$options', '$quorum', 'options', 'quorum', 'noOp', '$ports', '$journal', '$cut', '$perform', '$endTurn'],
  ...['$out', 'out', '$now', 'now', 'random', '$isScheduled', '$events'],
  ...['$lastSeen', '$beat', '$tickAt', '$probe', '$trimAt', '$dirty', '$compactAt'],
  // Limits that these worlds never reach.
  ...['$voteMemory', '$refusedForSpaceAt', '$measuredBytes'],
  // Acceptors send this only in `fetched` messages, which no learner receives here.
  'chosenAt',
  // Diagnostic fields of a proposal.
  ...['lastSlot', 'earlierSlot', 'rounds', 'cameAsRetry', '$watched', 'watched', '$preparedAt'],
  ...['$position', 'position', 'index', 'oldVotesVersion', '$loadId', 'trimmedBelow', 'totals'],
]);

/**
 * Returns the canonical text of a value. A timestamp becomes `<`, `=` or `>` (past, now, future): every timer is
 * shorter than a tick, so finer differences have no effect. Maps and sets are sorted, because their order only affects
 * the order of sending, which the network does not preserve.
 */
export function canonical(value: unknown, now = TIME_BEGIN): string {
  const seen = new Map<object, number>();
  const visit = (v: unknown): string => {
    if (typeof v === 'number') return v < TIME_MIN ? String(v) : v < now ? '<' : v === now ? '=' : '>';
    if (typeof v === 'string') return JSON.stringify(v);
    if (typeof v !== 'object' || v === null) return typeof v === 'function' ? 'f' : String(v);
    if (v instanceof Uint8Array) return `x${Buffer.from(v.buffer, v.byteOffset, v.length).toString('latin1')}`;
    const before = seen.get(v);
    if (before !== undefined) return `@${before}`;
    if (!isPlainValue(v)) seen.set(v, seen.size);
    if (Array.isArray(v)) return `[${v.map(visit).join()}]`;
    if (v instanceof Map)
      return `{${[...v]
        .map(([k, e]) => `${visit(k)}:${visit(e)}`)
        .sort()
        .join()}}`;
    if (v instanceof Set) return `{${[...v].map(visit).sort().join()}}`;
    const fields = v as Record<string, unknown>;
    // Serialize a queue by its contents only, skipping the consumed items before its head.
    if (Array.isArray(fields['$items']) && typeof fields['$head'] === 'number')
      return `[${fields['$items'].slice(fields['$head']).map(visit).join()}]`;
    const names = Object.keys(fields).filter((name) => !IGNORED.has(name));
    return `(${names
      .sort()
      .map((name) => `${name}:${visit(fields[name])}`)
      .join()})`;
  };
  return visit(value);
}

/** Whether the object is a batch or a ballot. Those are immutable, so their object identity does not matter. */
function isPlainValue(v: object): boolean {
  return 'bytes' in v || 'incarnation' in v;
}
