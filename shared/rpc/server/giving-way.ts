/** Chooses the caller that gives way when callers together want more of something than there is (R14). */

export interface Holder {
  /** What its certificate says; undefined without a valid one. */
  readonly name: string | undefined;
  readonly address: string;
}

/** Requests or answers of one connection or stream, which go when it is ended. */
export interface Load extends Holder {
  readonly bytes: number;
  readonly end: (why: string) => void;
}

/** Callers without a certificate may be monitors, or clients where anybody may call. So they keep this part against a greedy certificate. */
const NAMELESS_PART = 1 / 10;

/**
 * The holders, in the order given, of the caller that has most: a certificate, or an address for those without one. These come before all
 * certificates while they together have more than their part of `max`. Of equal callers it is the first. Empty if nobody has anything.
 */
export function whoGivesWay<T extends Holder>(
  holders: Iterable<T>,
  amountOf: (each: T) => number,
  max: number,
  namelessPart = NAMELESS_PART,
): readonly T[] {
  const named = new Map<string, Holdings<T>>();
  const nameless = new Map<string, Holdings<T>>();
  let namelessAmount = 0;
  let order = 0;
  for (const each of holders) {
    const amount = amountOf(each);
    if (amount === 0) continue;
    if (each.name === undefined) namelessAmount += amount;
    const callers = each.name === undefined ? nameless : named;
    const key = each.name ?? each.address;
    let holdings = callers.get(key);
    if (holdings === undefined) callers.set(key, (holdings = { amount: 0, order: order++, holders: [] }));
    holdings.amount += amount;
    holdings.holders.push(each);
  }
  return heaviest([...nameless.values(), ...(namelessAmount > max * namelessPart ? [] : named.values())]);
}

/**
 * Again and again the largest load of the caller that gives way, with what that caller holds by then. Asking `whoGivesWay` each time would
 * take seconds with thousands of callers.
 */
export function inOrderOfGivingWay(loads: readonly Load[], max: number): readonly { load: Load; held: number }[] {
  const [named, nameless] = [new Map<string, number>(), new Map<string, number>()];
  // From the last to go to the first.
  const rising = loads
    .filter(({ bytes }) => bytes > 0)
    .sort((a, b) => a.bytes - b.bytes)
    .map((load) => {
      const callers = load.name === undefined ? nameless : named;
      const key = load.name ?? load.address;
      const held = (callers.get(key) ?? 0) + load.bytes;
      callers.set(key, held);
      return { load, held };
    })
    .sort((a, b) => a.held - b.held);
  const [late, early]: [typeof rising, typeof rising] = [[], []];
  let namelessBytes = 0;
  for (const each of rising) {
    const isNameless = each.load.name === undefined;
    if (isNameless) namelessBytes += each.load.bytes;
    (isNameless && namelessBytes > max * NAMELESS_PART ? early : late).push(each);
  }
  return [...late, ...early].reverse();
}

interface Holdings<T> {
  amount: number;
  readonly order: number;
  readonly holders: T[];
}

function heaviest<T>(callers: readonly Holdings<T>[]): readonly T[] {
  let [most] = callers;
  if (most === undefined) return [];
  for (const each of callers)
    if (each.amount > most.amount || (each.amount === most.amount && each.order < most.order)) most = each;
  return most.holders;
}
