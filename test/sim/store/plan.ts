/** What clients do with the store in a plan: few keys, so that they meet. */
import { drawCall, KEYS } from '../../linear/store/calls.ts';
import type { StoreCall } from '../../linear/store/calls.ts';
import type { Prng } from '../../support/prng.ts';
import type { Part, Setup } from '../plan.ts';

export interface StoreSetup {
  /** What learners compact by themselves. Undefined: nothing. */
  readonly keepMs: number | undefined;
  readonly keepRevisions: number | undefined;
  /** The store begins with commands of version 9, and some more of them come after its conversion. */
  readonly isUpgraded: boolean;
}

export type StoreDoing =
  /** `isOld`: the learner proposes it in a command of version 9, and nobody waits for an answer. */
  | { readonly kind: 'store'; readonly learner: number; readonly call: StoreCall; readonly isOld?: true }
  | {
      readonly kind: 'store-watch';
      readonly learner: number;
      readonly key: string;
      readonly end: string;
      /** Where it begins, as in calls; below 0 for a revision that is yet to come. Undefined: with the next change. */
      readonly back: number | undefined;
      /** How long its caller takes for what it hears. Milliseconds. */
      readonly slowMs: number;
    };

export function drawStoreSetup(prng: Prng): StoreSetup {
  return {
    keepMs: prng.chance(0.3) ? 500 : undefined,
    keepRevisions: prng.chance(0.3) ? 5 : undefined,
    isUpgraded: prng.chance(0.3),
  };
}

export function drawStore(prng: Prng, setup: Setup, parts: Part[]): void {
  const learner = (): number => 1 + prng.below(setup.learners);
  const at = (): number => prng.next() * setup.faultsMs;
  for (let i = prng.pick([15, 40, 80]); i > 0; i--)
    parts.push({ at: at(), kind: 'store', learner: learner(), call: drawCall(prng) });
  for (let i = prng.below(3); i > 0; i--) drawWatches(prng, at(), learner(), parts);
  askAfterStarts(prng, parts);
  for (let lease = prng.below(4); lease > 0; lease--) drawLease(prng, setup, lease, parts);
  readDuringDeletions(prng, setup, parts);
  if (setup.store?.isUpgraded === true) drawUpgrade(prng, setup, parts);
}

/** A deletion of several keys pauses between them, and nobody may see half of it. */
function readDuringDeletions(prng: Prng, { delayMs, syncMs }: Setup, parts: Part[]): void {
  const call = { do: 'get', key: 'a', end: '\0', serializable: true } as const;
  for (const part of [...parts]) {
    if (part.kind !== 'store' || part.call.do !== 'delete' || part.call.end === '') continue;
    const chosenAt = part.at + 3 * delayMs + syncMs;
    for (let i = 0; i < 3; i++) parts.push({ ...part, at: chosenAt + prng.next() * 60, call });
  }
}

/** Until some moment, all changes are old commands and nobody reads. Then the first call converts the store, and old commands still come. */
function drawUpgrade(prng: Prng, setup: Setup, parts: Part[]): void {
  const upgradeAt = setup.faultsMs * (0.3 + 0.4 * prng.next());
  for (const [number, part] of parts.entries()) {
    if (part.at >= upgradeAt || (part.kind !== 'store' && part.kind !== 'store-watch')) continue;
    const isChange = part.kind === 'store' && part.call.do !== 'get';
    parts[number] = isChange ? { ...part, isOld: true } : { ...part, at: upgradeAt + prng.next() * 300 };
  }
  const add = (at: number, call: StoreCall, isOld: boolean): void => {
    parts.push({ at, kind: 'store', learner: 1 + prng.below(setup.learners), call, ...(isOld && { isOld }) });
  };
  for (const key of KEYS) add(prng.next() * upgradeAt * 0.7, { do: 'put', key }, true);
  add(upgradeAt * (0.7 + 0.3 * prng.next()), { do: 'delete', key: prng.pick(KEYS), end: 'z' }, true);
  add(upgradeAt, { do: 'get', key: 'a', end: '\0' }, false);
  for (let i = 0; i < 4; i++)
    add(upgradeAt + prng.next() ** 2 * (setup.faultsMs - upgradeAt), { do: 'put', key: prng.pick(KEYS) }, true);
}

/** Several at one learner read together what is behind. */
function drawWatches(prng: Prng, at: number, learner: number, parts: Part[]): void {
  for (let i = 1 + prng.below(3); i > 0; i--)
    parts.push({
      at: at + prng.next() * 5,
      kind: 'store-watch',
      learner,
      key: prng.pick(['a', 'a', 'c']),
      end: prng.pick(['', 'd', '\0', '\0']),
      back: prng.chance(0.4) ? undefined : prng.below(12) - 6,
      slowMs: prng.pick([0, 0, 50, 300]),
    });
}

/** A learner that starts again must not show less than it did before its end. */
function askAfterStarts(prng: Prng, parts: Part[]): void {
  const call = { do: 'get', key: 'a', end: '\0', serializable: true } as const;
  for (const part of [...parts]) {
    if (part.kind !== 'crash' || !part.node.startsWith('learner-')) continue;
    const learner = Number(part.node.replace('learner-', ''));
    parts.push({ at: Math.max(0, part.at - prng.next() * 20), kind: 'store', learner, call });
    for (let i = 0; i < 2; i++) parts.push({ at: part.at + part.ms + prng.next() * 10, kind: 'store', learner, call });
  }
}

/** A lease that somebody renews for a while, through whatever learner; some are revoked. */
function drawLease(prng: Prng, setup: Setup, lease: number, parts: Part[]): void {
  const ttl = 1 + prng.below(3);
  let at = prng.next() * setup.faultsMs * 0.5;
  const call = (call: StoreCall): void => {
    if (at < setup.faultsMs) parts.push({ at, kind: 'store', learner: 1 + prng.below(setup.learners), call });
  };
  call({ do: 'grant', lease, ttl });
  for (let i = prng.below(4); i > 0; i--) {
    at += prng.next() * 100;
    call({ do: 'put', key: prng.pick(KEYS), lease });
  }
  for (const until = prng.next() * setup.faultsMs; at < until; at += prng.next() * ttl * 700)
    call({ do: 'renew', lease });
  if (!prng.chance(0.3)) return;
  call({ do: 'revoke', lease });
  for (let i = 0; i < 2; i++) {
    at += prng.next() * 20;
    call(prng.chance(0.5) ? { do: 'renew', lease } : { do: 'put', key: prng.pick(KEYS), lease });
  }
}
