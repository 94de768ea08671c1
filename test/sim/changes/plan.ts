/**
 * Draws the plan parts of seeds with reconfiguration (R17): operator requests, lost disks, and faults triggered by a
 * step of a change.
 */
import type { Prng } from '../../support/prng.ts';
import { hex } from '../node.ts';
import type { Doing, Part, Setup } from '../plan.ts';
import { drawQuorumsOf, type SimQuorums } from '../quorums.ts';

export interface ChangesSetup {
  /** Acceptors beyond the first configuration. They begin with empty disks. */
  readonly spares: number;
  /** `replace.after`, milliseconds; undefined: never. */
  readonly replaceAfterMs: number | undefined;
  /**
   * Acceptors agree on member lists and use them to decide what to trim. Otherwise they use the members in their
   * settings, as real acceptors do until the first list is chosen.
   */
  readonly hasList?: boolean;
}

/**
 * Steps of a reconfiguration, in the order listed: an acceptor creates a journal for a successor, votes for one,
 * requests such votes, requests logs, or hands logs over.
 */
export type Moment = 'reserves' | 'votes' | 'proposes' | 'copies' | 'hands over';
/**
 * The fault that an ambush injects into an acceptor.
 * - `kill`, `power`: the process is killed, or the power fails.
 * - `write`: the power fails at one of its next writes.
 * - `apart`: its links to the other acceptors are cut in both directions.
 * - `deaf`: only its incoming links from the other acceptors are cut.
 * - `lose`: its disk is lost, if the cluster can survive that.
 * - `doom`: its disk is lost in any case.
 */
export type Blow = 'kill' | 'power' | 'write' | 'apart' | 'deaf' | 'lose' | 'doom';

export type ChangeDoing =
  /**
   * An operator requests these members, with their current disks. With `isPatient` the request is retried until it
   * succeeds; otherwise it is sent once.
   */
  | {
      readonly kind: 'change';
      readonly members: readonly number[];
      readonly quorums: SimQuorums;
      /** Milliseconds between planning the change and requesting it. */
      readonly waitMs: number;
      readonly isPatient: boolean;
    }
  /** The acceptor comes back with an empty disk, if the cluster can do without the old one. */
  | { readonly kind: 'lose-disk'; readonly acceptor: number; readonly ms: number }
  /**
   * All acceptors of the first configuration restart with empty disks, even if the cluster cannot survive that. With
   * `withLearners`, all learners do too.
   */
  | { readonly kind: 'lose-all'; readonly ms: number; readonly withLearners?: true }
  /**
   * Machine N runs acceptor N and learner N. The listed machines lose all their disks, but only as many, from the start
   * of the list, as the cluster promises to survive.
   */
  | { readonly kind: 'lose-machines'; readonly machines: readonly number[]; readonly ms: number }
  /** Acceptors that are not needed any more are switched off, or come back with empty disks. */
  | { readonly kind: 'retire'; readonly isEmptied: boolean }
  /** Injects `blow` into the next acceptor that reaches the step `moment`, after a delay of `afterMs`. */
  | {
      readonly kind: 'ambush';
      readonly moment: Moment;
      readonly blow: Blow;
      readonly afterMs: number;
      readonly ms: number;
    };

/**
 * The kinds of parts that a seed with reconfiguration takes from its basic plan: 60% of THINNED and all of KEPT.
 * Damaged acceptor disks are left to other seeds.
 */
const THINNED: ReadonlySet<string> = new Set(['propose', 'decree', 'fast-propose', 'fast-decree', 'twin-propose']);
const KEPT: ReadonlySet<string> = new Set([
  ...['read', 'move', 'drain', 'weather', 'wipe-learner', 'rot', 'no-files', 'store', 'store-watch'],
]);
/** Factor by which the fault period is longer than in other seeds. */
const STRETCH = 2;
const ACCEPTORS_MAX = 7;

/** Whether the seed has reconfigurations: one seed in six, excluding the first twenty. */
export function hasChanges(seed: number): boolean {
  return seed > 20 && seed % 6 === 4;
}

/** In half of the seeds with changes, operators also change the list of members, mostly just as the configuration changes. */
export function withListChanges(seed: number, prng: Prng, plan: { setup: Setup; parts: Part[] }): typeof plan {
  const { setup, parts } = plan;
  if (![10, 22, 28].includes(seed % 36) || setup.changes === undefined) return plan;
  const races = parts
    .filter(({ kind }) => kind === 'change')
    .flatMap(({ at }) =>
      [0, 1].map((): Part => ({
        at: at + prng.next() * 20 * (setup.delayMs + setup.syncMs),
        kind: 'prefer-zone',
        zone: hex(prng, 4),
      })),
    );
  return { setup: { ...setup, changes: { ...setup.changes, hasList: true } }, parts: [...parts, ...races] };
}

/** Half of the seeds with changes lose whole machines. They have enough learners to survive that. */
export function losesMachines(seed: number): boolean {
  return hasChanges(seed) && [10, 16].includes(seed % 24);
}

/**
 * Adds the loss of machines to a plan with changes, either at any time or just after a change. The learners on the other machines
 * are down for a while before it, so that acceptors would trim without them if they were allowed to.
 */
export function withLostMachines(prng: Prng, setup: Setup, parts: readonly Part[]): Part[] {
  const changes = parts.filter(({ kind }) => kind === 'change');
  const at = Math.min(
    setup.faultsMs - 1,
    prng.chance(0.5) ? prng.pick(changes).at + prng.next() * 600 : setup.faultsMs * (0.5 + 0.5 * prng.next()),
  );
  const first = prng.below(setup.learners);
  const machines = Array.from({ length: setup.learners }, (_, i) => 1 + ((first + i) % setup.learners));
  const ms = Math.min(at, 1_000 + prng.next() * 2_500);
  return [
    // The cluster promises to survive N losses in total, so remove the other faults that destroy a learner's data.
    ...parts.filter(({ kind }) => kind !== 'wipe-learner' && kind !== 'rot'),
    ...machines
      .slice(2)
      .map((id): Part => ({ at: at - ms, kind: 'crash', node: `learner-${id}`, how: 'power', ms: ms + 1 })),
    { at, kind: 'lose-machines', machines, ms: prng.next() * 300 },
  ];
}

/** Turns a basic plan into one with reconfigurations. `drawFault` draws one basic fault for the given setup. */
export function withChanges(
  prng: Prng,
  plain: { readonly setup: Setup; readonly parts: readonly Part[] },
  drawFault: (setup: Setup) => Doing,
): { setup: Setup; parts: Part[] } {
  const acceptors = Math.min(ACCEPTORS_MAX, plain.setup.acceptors + prng.pick([1, 2, 3]));
  const faultsMs = STRETCH * plain.setup.faultsMs;
  const replaceAfterMs = prng.chance(0.4) ? undefined : prng.pick([0, 500]);
  const changes = { spares: acceptors - plain.setup.acceptors, replaceAfterMs };
  const setup: Setup = { ...plain.setup, faultsMs, barely: false, losesFinishing: false, changes };
  const isCommand = (part: Part): boolean => 'log' in part && part.log.startsWith('synod.');
  const parts = plain.parts
    .filter((part) => KEPT.has(part.kind) || (THINNED.has(part.kind) && (isCommand(part) || prng.chance(0.6))))
    .map((part) => ({ ...part, at: STRETCH * part.at }));
  const every = prng.pick([200, 600, 3_000]);
  for (let at = prng.next() * 1_000; at < faultsMs; at += prng.next() * 2 * every)
    parts.push({ at, ...drawFault({ ...setup, acceptors }) });
  drawChanges(prng, setup, acceptors, parts);
  for (let i = prng.below(4); i > 0; i--)
    parts.push({
      at: prng.next() * faultsMs,
      kind: 'lose-disk',
      acceptor: 1 + prng.below(acceptors),
      ms: prng.next() * 300,
    });
  for (let i = prng.below(4); i > 0; i--)
    parts.push({ at: prng.next() * faultsMs, kind: 'retire', isEmptied: prng.chance(0.5) });
  if (prng.chance(0.05)) parts.push({ at: 0.4 * prng.next() * faultsMs, kind: 'lose-all', ms: prng.next() * 300 });
  return { setup, parts };
}

function drawChanges(prng: Prng, setup: Setup, acceptors: number, parts: Part[]): void {
  const ids = Array.from({ length: acceptors }, (_, at) => at + 1);
  const change = (at: number, members: readonly number[], isPatient: boolean): SimQuorums => {
    const waitMs = prng.chance(0.2) ? prng.next() * 500 : 0;
    const quorums = drawSuccessorQuorums(prng, members.length);
    parts.push({ at, kind: 'change', members, quorums, waitMs, isPatient });
    return quorums;
  };
  let members = ids.slice(0, setup.acceptors);
  let { quorums } = setup;
  const times = Array.from({ length: 2 + prng.below(3) }, () => setup.faultsMs * (0.05 + 0.85 * prng.next()));
  for (const [number, at] of times.sort((a, b) => a - b).entries()) {
    if (prng.chance(0.3)) change(at + prng.next() * 4 * setup.delayMs, drawMembers(prng, ids, members), false);
    const strangers = ids.filter((id) => !members.includes(id));
    // In a move, all members are replaced, so none of the acceptors named in the settings remains.
    const isMove = number === 0 && strangers.length >= 3 && prng.chance(0.6);
    members = isMove ? strangers : drawMembers(prng, ids, members);
    for (const ms of isMove ? [300, 900] : []) parts.push({ at: at + ms, kind: 'retire', isEmptied: true });
    parts.push(...leftOpen(quorums, at));
    quorums = change(at, members, prng.chance(0.85));
    drawBurst(prng, setup, at, `late-${number}`, parts);
    for (let i = prng.below(3); i > 0; i--) parts.push({ at, ...drawAmbush(prng, setup) });
  }
}

/**
 * `leftOpen` applies only to quorum systems whose phase-1 quorums can be disjoint, so those are drawn more often than
 * others.
 */
function drawSuccessorQuorums(prng: Prng, acceptors: number): SimQuorums {
  const isUneven = (acceptors === 4 || acceptors === 5) && prng.chance(0.3);
  return isUneven ? { kind: 'sizes', phase1: 2, phase2: acceptors - 1 } : drawQuorumsOf(prng, acceptors);
}

/**
 * Draws the next set of members: one added, one removed, one replaced, unchanged, or three to five with non-members
 * preferred.
 */
function drawMembers(prng: Prng, ids: readonly number[], present: readonly number[]): number[] {
  const shuffled = (of: readonly number[]): number[] =>
    of
      .map((id) => [prng.next(), id] as const)
      .sort(([a], [b]) => a - b)
      .map(([, id]) => id);
  const [members, others] = [shuffled(present), shuffled(ids.filter((id) => !present.includes(id)))];
  const wanted = prng.pick([
    [...members, ...others.slice(0, 1)],
    members.slice(1),
    [...members.slice(1), ...others.slice(0, 1)],
    members,
    [...others, ...members].slice(0, prng.pick([3, 3, 4, 5])),
  ]);
  return (wanted.length < 3 || wanted.length > 6 ? members : wanted).sort((a, b) => a - b);
}

/**
 * Adds a burst of client requests, so that a reconfiguration meets slots in flight, collisions and reads. `fresh` is a
 * prefix for log names that are not used elsewhere.
 */
function drawBurst(prng: Prng, setup: Setup, begin: number, fresh: string, parts: Part[]): void {
  const ms = 20 + 20 * setup.delayMs + 20 * setup.syncMs;
  for (let i = 0; i < 6; i++) {
    const at = begin + prng.next() * ms;
    const log = prng.pick(['a', 'f']);
    parts.push({ at, kind: 'propose', client: prng.below(setup.clients), log: 'a', payload: hex(prng, 8) });
    parts.push({ at: at + prng.next() * ms, kind: 'read', log, learner: 1 + prng.below(setup.learners) });
    for (let client = prng.below(3); client >= 0; client--) {
      const payload = hex(prng, 8);
      if (i % 2 === 0) parts.push({ at, kind: 'fast-propose', client, log: 'f', payload });
      else parts.push({ at, kind: 'fast-decree', client, log: `${fresh}.${i}`, payload });
    }
  }
}

/**
 * For quorum systems whose phase-1 quorums can be disjoint, returns ambushes that make one such quorum vote for the
 * successor and never learn that it was chosen.
 */
function leftOpen(quorums: SimQuorums, at: number): Part[] {
  if (quorums.kind !== 'sizes' || quorums.phase1 >= quorums.phase2) return [];
  const ambush = (): Part => ({ at, kind: 'ambush', moment: 'votes', blow: 'deaf', afterMs: 0, ms: 2_000 });
  return Array.from({ length: quorums.phase1 }, ambush);
}

function drawAmbush(prng: Prng, setup: Setup): ChangeDoing {
  return {
    kind: 'ambush',
    moment: prng.pick<Moment>(['reserves', 'votes', 'proposes', 'copies', 'copies', 'hands over']),
    blow: prng.chance(0.04) ? 'doom' : prng.pick<Blow>(['kill', 'power', 'write', 'apart', 'apart', 'lose']),
    afterMs: prng.next() * prng.pick([0, 4 * setup.delayMs + 6 * setup.syncMs]),
    ms: prng.next() * prng.pick([100, 2_500]),
  };
}
