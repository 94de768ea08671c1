/** Draws the store operations of a plan. They use only a few keys, so that they conflict. */
import { drawCall, KEYS } from '../../linear/store/calls.ts';
import type { StoreCall } from '../../linear/store/calls.ts';
import type { Prng } from '../../support/prng.ts';
import type { Part, Setup } from '../plan.ts';

export interface StoreSetup {
  /** Automatic compaction, by age and by number of revisions; undefined turns that limit off. */
  readonly keepMs: number | undefined;
  readonly keepRevisions: number | undefined;
  /** The store begins with commands of version 9, and some more of them come after its conversion. */
  readonly isUpgraded: boolean;
}

export type StoreDoing =
  /** A client's call. With `isOld`, the learner proposes it as a version 9 command, and no answer is expected. */
  | { readonly kind: 'store'; readonly learner: number; readonly call: StoreCall; readonly isOld?: true }
  | {
      readonly kind: 'store-watch';
      readonly learner: number;
      readonly key: string;
      readonly end: string;
      /**
       * How many revisions before the latest known one the watch starts. Negative means a future revision; undefined
       * means the next change.
       */
      readonly back: number | undefined;
      /** Milliseconds between the client's reads from the watch stream. */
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

/** Adds reads during each range deletion. The deletion pauses between keys, and no read may see it half done. */
function readDuringDeletions(prng: Prng, { delayMs, syncMs }: Setup, parts: Part[]): void {
  const call = { do: 'get', key: 'a', end: '\0', serializable: true } as const;
  for (const part of [...parts]) {
    if (part.kind !== 'store' || part.call.do !== 'delete' || part.call.end === '') continue;
    const chosenAt = part.at + 3 * delayMs + syncMs;
    for (let i = 0; i < 3; i++) parts.push({ ...part, at: chosenAt + prng.next() * 60, call });
  }
}

/**
 * Adds an upgrade at a random time. Before it, all writes are version 9 commands and there are no reads. The first call
 * after it converts the store, and a few version 9 commands still arrive later.
 */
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

/** Adds up to three watches at one learner at nearly the same time, so that they catch up on history together. */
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

/**
 * Adds reads just before each learner crash and just after the restart, to check that the learner's revision does not
 * go back.
 */
function askAfterStarts(prng: Prng, parts: Part[]): void {
  const call = { do: 'get', key: 'a', end: '\0', serializable: true } as const;
  for (const part of [...parts]) {
    if (part.kind !== 'crash' || !part.node.startsWith('learner-')) continue;
    const learner = Number(part.node.replace('learner-', ''));
    parts.push({ at: Math.max(0, part.at - prng.next() * 20), kind: 'store', learner, call });
    for (let i = 0; i < 2; i++) parts.push({ at: part.at + part.ms + prng.next() * 10, kind: 'store', learner, call });
  }
}

/**
 * Adds a lease that is granted, given keys, and renewed for a while through random learners. Some leases are then
 * revoked.
 */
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
