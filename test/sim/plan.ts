/**
 * Turns a seed into a plan: a cluster setup and a list of timed parts, each a fault or a client operation. Everything
 * is drawn before the run starts, so minimise.ts can remove single parts without changing the others.
 */
import type { CounterCommand } from '#shared/machine/counters.ts';
import { machineLog } from '#shared/machine/machines.ts';
import type { RetentionCommand } from '#shared/machine/retention.ts';
import { Prng } from '../support/prng.ts';
import { hasChanges, losesMachines, withChanges, withListChanges, withLostMachines } from './changes/plan.ts';
import type { ChangeDoing, ChangesSetup } from './changes/plan.ts';
import { drawMoves, hasGroups } from './changes/groups.ts';
import type { GroupDoing } from './changes/groups.ts';
import { drawLayout, hasZones, withLostZone } from './changes/zones.ts';
import type { ZoneDoing, Zones } from './changes/zones.ts';
import { hex } from './node.ts';
import { drawRequests, hasRequests, type RequestDoing } from './requests/plan.ts';
import { drawQuorums, QuorumSets, type SimQuorums } from './quorums.ts';
import { drawStore, drawStoreSetup, type StoreDoing, type StoreSetup } from './store/plan.ts';

/** The parameters of the simulated cluster. Times are in milliseconds. */
export interface Setup {
  readonly acceptors: number;
  readonly quorums: SimQuorums;
  readonly proposers: number;
  readonly learners: number;
  readonly clients: number;
  readonly delayMs: number;
  /** Mean time of a sync. */
  readonly syncMs: number;
  /** Maximum factor by which a node's clock runs fast or slow. */
  readonly drift: number;
  readonly probeMs: number;
  readonly segmentBytes: number;
  /** Journal capacity, in segments. */
  readonly segments: number;
  /** Whether some values span several disk sectors. */
  readonly large: boolean;
  readonly sessionsMax: number;
  /**
   * If true, the cluster is initialized during the run. Otherwise the acceptors start with a roster already on their
   * disks.
   */
  readonly isNew: boolean;
  /** Length of the fault period. All faults and client operations begin within it. */
  readonly faultsMs: number;
  /** If true, only a minimal set of acceptors that forms quorums stays up after the faults end. */
  readonly barely: boolean;
  /** Most Accepts that finish slots below a watermark are lost, so that leaders are asked for the same slots again. */
  readonly losesFinishing?: boolean;
  /** Learners ask a proposer to finish slots as soon as they have a gap. */
  readonly isImpatient?: boolean;
  /** The settings name the learners by DNS, which lists only those that run. */
  readonly hasDns?: boolean;
  readonly zones?: Zones;
  /** The learners are in two groups, between which the store moves. */
  readonly hasGroups?: boolean;
  /** Undefined in seeds without a store. */
  readonly store: StoreSetup | undefined;
  /** Undefined in seeds without reconfiguration. */
  readonly changes?: ChangesSetup;
}

export type Doing =
  // what clients and operators do
  | { readonly kind: 'propose'; readonly client: number; readonly log: string; readonly payload: string }
  | { readonly kind: 'decree'; readonly client: number; readonly log: string; readonly payload: string }
  | { readonly kind: 'fast-propose'; readonly client: number; readonly log: string; readonly payload: string }
  /** A proposal by one of two clients that share their ids. */
  | { readonly kind: 'twin-propose'; readonly client: number; readonly log: string; readonly payload: string }
  | { readonly kind: 'fast-decree'; readonly client: number; readonly log: string; readonly payload: string }
  | { readonly kind: 'read'; readonly log: string; readonly learner: number }
  /**
   * Runs init again. 'kept' reuses the saved record, 'adopted' uses one that adopts the existing cluster id, and
   * 'forged' uses a new record with the same id, which no real command creates.
   */
  | { readonly kind: 'init'; readonly record: 'kept' | 'adopted' | 'forged' }
  /** Tells restarted acceptors that are waiting for this learner to continue without it. */
  | { readonly kind: 'excuse'; readonly learner: number }
  | { readonly kind: 'move'; readonly log: string; readonly to: number }
  | { readonly kind: 'drain'; readonly proposer: number; readonly ms: number }
  /** An acceptor votes for bytes that cannot be applied: a broken invariant, which must stop only that log. */
  | { readonly kind: 'bad-entry'; readonly acceptor: number; readonly log: string; readonly entry: string }
  // the network
  | {
      readonly kind: 'weather';
      readonly loss: number;
      readonly duplicate: number;
      readonly longTail: number;
    }
  | {
      readonly kind: 'cut';
      readonly shape: string;
      readonly links: readonly string[];
      readonly ms: number;
      /** Number of times that the links are cut and healed. */
      readonly flaps: number;
      /** Each link heals after a random extra delay of up to this many milliseconds. */
      readonly stagger: number;
    }
  // processes
  | { readonly kind: 'crash'; readonly node: string; readonly how: 'kill' | 'power'; readonly ms: number }
  | { readonly kind: 'crash-at-effect'; readonly node: string; readonly effects: number; readonly ms: number }
  | { readonly kind: 'crash-at-write'; readonly acceptor: number; readonly writes: number }
  | { readonly kind: 'tear'; readonly acceptor: number }
  | { readonly kind: 'crash-loop'; readonly proposer: number; readonly times: number; readonly ms: number }
  | { readonly kind: 'power'; readonly ms: readonly number[] }
  | { readonly kind: 'stall'; readonly node: string; readonly ms: number }
  | { readonly kind: 'stall-leader'; readonly log: string; readonly ms: number }
  | { readonly kind: 'clock'; readonly node: string; readonly ms: number }
  // disks
  | { readonly kind: 'slow-disk'; readonly acceptor: number; readonly factor: number; readonly ms: number }
  | { readonly kind: 'full-disk'; readonly acceptor: number; readonly ms: number }
  | { readonly kind: 'no-files'; readonly acceptor: number; readonly ms: number }
  | { readonly kind: 'failed-sync'; readonly acceptor: number }
  | { readonly kind: 'flip'; readonly acceptor: number; readonly where: number; readonly bit: number }
  | { readonly kind: 'swap'; readonly acceptor: number; readonly other: number }
  | { readonly kind: 'empty'; readonly acceptor: number; readonly ms: number }
  | { readonly kind: 'yesterday'; readonly acceptor: number; readonly ms: number; readonly restart: boolean }
  | { readonly kind: 'wipe-learner'; readonly learner: number }
  /** One row changes on the disk of a learner. */
  | { readonly kind: 'rot'; readonly learner: number }
  | RequestDoing
  | StoreDoing
  | ChangeDoing
  | ZoneDoing
  | GroupDoing;

export type Part = { readonly at: number } & Doing;

export interface Plan {
  readonly seed: number;
  readonly setup: Setup;
  readonly parts: readonly Part[];
}

const DECREES = 6;
const FAST_DECREES = 8;
/** Number of clients that use the FAST protocol, in addition to `Setup.clients`. */
export const FAST_CLIENTS = 3;
/** Each feature is drawn from a random stream of its own, so adding one leaves the plans of the seeds that do not get it unchanged. */
const QUORUM_STREAM = 40 << 16;
const SHORTAGE_STREAM = 47 << 16;
const BAD_ENTRY_STREAM = 0x0bad1003;
/** Name prefix of the logs that get entries which cannot be applied. These logs stop; all others must finish. */
export const BAD_LOG = 'bad-';

const ROT_STREAM = 0x0707d15c;
const RETENTION_STREAM = 0x4e7e4710;
export const RETENTION = machineLog('retention');
const KEPT_LOG = 'kept';
const END_STREAM = 0x0e4d10a6;
/** A log that is ended while clients use it. */
export const ENDED_LOG = 'ended';
const STORE_STREAM = 0x0e7cd736;
/** The kinds of parts that are client operations on logs and decrees. */
const ORDINARY: ReadonlySet<string> = new Set(['propose', 'decree', 'fast-propose', 'fast-decree', 'read']);
const COUNTERS_STREAM = 0x0c0047e5;
const FINISHING_STREAM = 0x0fa15e00;
const CHANGES_STREAM = 0x0c4a49e5;
const REQUESTS_STREAM = 0x04e9e575;
const GROUPS_STREAM = 0x06409005;
const MACHINES_STREAM = 0x03ac41e5;
/** The log with the state machine of named counters. */
export const COUNTERS = 'counters';

/** Draws a plan. The same seed gives the same plan on every machine. */
export function drawPlan(seed: number): Plan {
  const plan = drawWithoutMoves(seed);
  if (plan.setup.hasGroups !== true) return plan;
  return {
    ...plan,
    parts: inTime([...plan.parts, ...drawMoves(new Prng(seed ^ GROUPS_STREAM), plan.setup, plan.parts)]),
  };
}

function drawWithoutMoves(seed: number): Plan {
  const plain = drawPlain(seed);
  if (!hasChanges(seed) && !hasZones(seed)) return plain;
  const prng = new Prng(seed ^ CHANGES_STREAM);
  const drawn = (hasZones(seed) ? withLostZone : withChanges)(prng, plain, (among) => drawFault(prng, among));
  if (losesMachines(seed)) drawn.parts = withLostMachines(prng, drawn.setup, drawn.parts);
  const { setup, parts } = withListChanges(seed, prng, drawn);
  return { seed, setup, parts: inTime(parts) };
}

function drawPlain(seed: number): Plan {
  const prng = new Prng(seed);
  const store = new Prng(seed ^ STORE_STREAM);
  // Seeds that lose machines calculate how many learners must survive on their own, so they get no groups.
  const isGrouped = hasGroups(seed) && !losesMachines(seed);
  const setup = {
    ...drawSetup(prng),
    ...drawFinishing(new Prng(seed ^ FINISHING_STREAM)),
    ...drawQuorums(new Prng(seed ^ QUORUM_STREAM)),
    ...(losesMachines(seed) && drawMachines(new Prng(seed ^ MACHINES_STREAM))),
    ...(isGrouped && { hasGroups: true, learners: seed % 2 === 0 ? 4 : 5, faultsMs: 4_500, barely: false }),
    ...(hasZones(seed) && drawLayout(new Prng(seed ^ MACHINES_STREAM))),
    store: store.chance(0.25) || isGrouped ? drawStoreSetup(store) : undefined,
  };
  const parts: Part[] = [];
  const calm = prng.chance(0.2);
  if (!calm)
    parts.push({
      at: 0,
      kind: 'weather',
      loss: prng.next() * 0.15,
      duplicate: prng.next() * 0.2,
      longTail: prng.next() * 0.02,
    });
  drawOperations(prng, setup, parts);
  if (!prng.chance(0.08)) drawFaults(prng, setup, parts);
  // Each of these uses its own random stream, so it does not change the draws above.
  drawFast(new Prng(seed ^ 0x0fa57000), setup, parts);
  drawFastLogs(new Prng(seed ^ 0x0fa57001), setup, parts);
  drawShortages(new Prng(seed ^ SHORTAGE_STREAM), setup, parts);
  drawTwins(new Prng(seed ^ 0x0fa57003), setup, parts);
  drawBadEntries(new Prng(seed ^ BAD_ENTRY_STREAM), setup, parts);
  drawCounters(new Prng(seed ^ COUNTERS_STREAM), setup, parts);
  drawRetention(new Prng(seed ^ RETENTION_STREAM), setup, parts);
  drawRot(new Prng(seed ^ ROT_STREAM), setup, parts);
  drawEnd(new Prng(seed ^ END_STREAM), setup, parts);
  if (hasRequests(seed)) parts.push(...drawRequests(new Prng(seed ^ REQUESTS_STREAM), setup.faultsMs));
  if (setup.store === undefined) return { seed, setup, parts: inTime(parts) };
  // Keep only 30% of the other client operations, so that a run with a store takes no longer than others.
  const fewer = parts.filter(({ kind }) => !ORDINARY.has(kind) || store.chance(0.3));
  drawStore(store, setup, fewer);
  return { seed, setup, parts: inTime(fewer) };
}

/** Only some of these seeds have impatient learners, because the extra requests could hide a learner that never asks. */
function drawFinishing(prng: Prng): Pick<Setup, 'losesFinishing' | 'isImpatient'> {
  const losesFinishing = prng.chance(0.15);
  return { losesFinishing, isImpatient: losesFinishing && prng.chance(0.5) };
}

function drawMachines(prng: Prng): Pick<Setup, 'acceptors' | 'quorums' | 'learners'> {
  return { acceptors: prng.pick([3, 4, 5, 5]), quorums: { kind: 'majority' }, learners: prng.pick([3, 4]) };
}

function inTime(parts: Part[]): Part[] {
  return parts.sort((a, b) => a.at - b.at);
}

function drawSetup(prng: Prng): Omit<Setup, 'store'> {
  const large = prng.chance(0.3);
  return {
    acceptors: prng.pick([3, 3, 3, 4, 5]),
    quorums: { kind: 'majority' },
    proposers: prng.pick([2, 2, 3]),
    learners: prng.pick([1, 2, 2, 3]),
    clients: prng.pick([1, 2, 4]),
    delayMs: prng.pick([0.3, 1, 5, 20]),
    syncMs: prng.pick([0.1, 1, 10]),
    drift: prng.pick([1, 1.02, 1.02, 2]),
    probeMs: 2_000,
    segmentBytes: 32 * 1024,
    // Learners compare their state only every 16 slots, so the tail of each log is never trimmed and must fit in the
    // journal.
    segments: large ? 20 : prng.pick([4, 6]),
    large,
    sessionsMax: prng.pick([2, 10_000, 10_000]),
    isNew: prng.chance(0.15),
    faultsMs: prng.pick([1_500, 3_000, 4_500]),
    barely: prng.chance(0.5),
  };
}

function drawOperations(prng: Prng, setup: Setup, parts: Part[]): void {
  const logs = ['a', 'b', 'c'].slice(0, prng.pick([1, 1, 2, 3]));
  const at = (): number => prng.next() * setup.faultsMs;
  for (let client = 0; client < setup.clients; client++)
    for (let i = 15 + prng.below(40); i > 0; i--) {
      const size = prng.chance(0.3) ? (setup.large ? 400 + prng.below(1_600) : 100 + prng.below(300)) : 8;
      const payload = hex(prng, size);
      if (prng.chance(0.15))
        parts.push({
          at: at(),
          kind: 'decree',
          client,
          log: `decree-${prng.below(DECREES) + 1}`,
          payload: hex(prng, 8),
        });
      else parts.push({ at: at(), kind: 'propose', client, log: prng.pick(logs), payload });
    }
  for (let i = prng.pick([2, 8, 40]); i > 0; i--) {
    const begin = at();
    const log = prng.pick(logs);
    // Send several reads close together, to check that a read does not reuse a quorum query that started before it
    // arrived.
    for (let n = 1 + prng.below(4); n > 0; n--)
      parts.push({ at: begin + prng.next() * 20, kind: 'read', log, learner: prng.below(setup.learners) + 1 });
  }
  if (prng.chance(0.3))
    for (let i = 1 + prng.below(3); i > 0; i--)
      parts.push({ at: at(), kind: 'move', log: prng.pick(logs), to: prng.below(setup.proposers) + 1 });
  if (prng.chance(0.2))
    parts.push({ at: at(), kind: 'drain', proposer: prng.below(setup.proposers) + 1, ms: prng.next() * 500 });
}

/**
 * Adds fast decrees, both single ones and colliding bursts from several clients. Most use their own logs; some use logs
 * of Basic decrees or logs with a leader.
 */
function drawFast(prng: Prng, setup: Setup, parts: Part[]): void {
  for (let i = prng.pick([0, 3, 10]); i > 0; i--) {
    const begin = prng.next() * setup.faultsMs;
    const kind = prng.next();
    const log =
      kind < 0.7
        ? `fast-${prng.below(FAST_DECREES) + 1}`
        : kind < 0.9
          ? `decree-${prng.below(DECREES) + 1}`
          : prng.pick(['a', 'b', 'c']);
    const spread = prng.pick([0, setup.delayMs, 20]);
    const payload = hex(prng, 8);
    const isSame = prng.chance(0.3);
    for (let n = prng.pick([1, 2, 2, 3]); n > 0; n--)
      parts.push({
        at: begin + prng.next() * spread,
        kind: 'fast-decree',
        client: prng.below(FAST_CLIENTS),
        log,
        // Two clients may send equal bytes, which must still count as two different values.
        payload: isSame ? payload : hex(prng, 8),
      });
  }
}

/** Adds FAST proposals to multi-slot logs: mostly dedicated logs, and sometimes log 'a', which also has a leader. */
function drawFastLogs(prng: Prng, setup: Setup, parts: Part[]): void {
  const logs = prng.pick([['f'], ['f', 'g'], ['f', 'a']]);
  for (let i = prng.pick([0, 10, 30]); i > 0; i--) {
    const begin = prng.next() * setup.faultsMs;
    const log = prng.pick(logs);
    for (let n = prng.pick([1, 1, 2, 3]); n > 0; n--)
      parts.push({
        at: begin + prng.next() * prng.pick([0, setup.delayMs, 20]),
        kind: 'fast-propose',
        client: prng.below(FAST_CLIENTS),
        log,
        payload: hex(prng, 8),
      });
  }
}

/** Adds periods in which an acceptor has no free file descriptors, so its journal cannot open the next segment. */
function drawShortages(prng: Prng, setup: Setup, parts: Part[]): void {
  if (!prng.chance(0.15)) return;
  for (let i = 1 + prng.below(4); i > 0; i--) {
    const acceptor = prng.below(setup.acceptors) + 1;
    parts.push({ at: prng.next() * setup.faultsMs, kind: 'no-files', acceptor, ms: 200 + prng.next() * 2_000 });
  }
}

/** In one seed of ten, adds proposals from two clients that share their ids, as after a process fork. */
function drawTwins(prng: Prng, setup: Setup, parts: Part[]): void {
  if (!prng.chance(0.1)) return;
  for (let i = 10 + prng.below(20); i > 0; i--) {
    const at = prng.next() * setup.faultsMs;
    parts.push({ at, kind: 'twin-propose', client: prng.below(2), log: 'a', payload: hex(prng, 8) });
  }
}

/**
 * Adds entries that cannot be applied (unknown kind 99, or malformed bytes), and often makes a proposer lead such a
 * log.
 */
function drawBadEntries(prng: Prng, setup: Setup, parts: Part[]): void {
  if (!prng.chance(0.25)) return;
  for (let n = 1 + prng.below(3); n > 0; n--) {
    const at = prng.next() * setup.faultsMs;
    const log = `${BAD_LOG}${n}`;
    const entry = prng.pick(['0863', '08', 'ffffff']);
    parts.push({ at, kind: 'bad-entry', acceptor: 1 + prng.below(setup.acceptors), log, entry });
    if (prng.chance(0.6))
      parts.push({ at: at + prng.next() * 500, kind: 'move', log, to: 1 + prng.below(setup.proposers) });
  }
}

/**
 * Corrupts a row at one learner. It must recover from the others, so this is skipped if there is only one learner or
 * the plan wipes one.
 */
function drawRot(prng: Prng, setup: Setup, parts: Part[]): void {
  if (setup.learners === 1 || parts.some(({ kind }) => kind === 'wipe-learner') || !prng.chance(0.3)) return;
  parts.push({ at: prng.next() * setup.faultsMs, kind: 'rot', learner: 1 + prng.below(setup.learners) });
}

/**
 * Adds commands for the counters state machine. They use few names so that they conflict, and include occasional
 * long-running `clear` commands.
 */
function drawCounters(prng: Prng, setup: Setup, parts: Part[]): void {
  if (!prng.chance(0.5)) return;
  for (let i = prng.pick([5, 30, 90]); i > 0; i--) {
    const payload = JSON.stringify(drawCommand(prng));
    const client = prng.below(setup.clients);
    parts.push({ at: prng.next() * setup.faultsMs, kind: 'propose', client, log: COUNTERS, payload });
  }
  // Clients that collide on the fast path propose again, and now and then both are chosen.
  for (let i = prng.pick([0, 10, 30]); i > 0; i--) {
    const begin = prng.next() * setup.faultsMs;
    for (let client = 0; client < FAST_CLIENTS; client++) {
      const at = begin + prng.next() * setup.delayMs;
      parts.push({ at, kind: 'fast-propose', client, log: COUNTERS, payload: JSON.stringify(drawCommand(prng)) });
    }
  }
}

/**
 * Adds retention commands, which make learners drop old entries. They avoid the logs used for decrees, which need slot
 * 0.
 */
function drawRetention(prng: Prng, setup: Setup, parts: Part[]): void {
  if (!prng.chance(0.4)) return;
  for (let i = prng.pick([30, 60]); i > 0; i--) {
    const [client, payload] = [prng.below(setup.clients), hex(prng, 8 + prng.below(60))];
    parts.push({ at: prng.next() * setup.faultsMs, kind: 'propose', client, log: KEPT_LOG, payload });
  }
  for (let i = 1 + prng.below(4); i > 0; i--) {
    const log = prng.pick(['f', KEPT_LOG, KEPT_LOG]);
    const limits = prng.chance(0.5) ? { slots: 1 + prng.below(40) } : { bytes: 500 + prng.below(5_000) };
    const command: RetentionCommand = prng.chance(0.5)
      ? { trim: log, below: prng.below(80) }
      : { keep: log, ...limits };
    const client = prng.below(setup.clients);
    const payload = JSON.stringify(command);
    parts.push({ at: prng.next() * setup.faultsMs, kind: 'propose', client, log: RETENTION, payload });
  }
}

/** Adds MULTI and FAST proposals and reads on one log, and a command that ends the log in the meantime. */
function drawEnd(prng: Prng, setup: Setup, parts: Part[]): void {
  if (!prng.chance(0.3)) return;
  const log = ENDED_LOG;
  const at = (): number => prng.next() * setup.faultsMs;
  for (let i = prng.pick([5, 30]); i > 0; i--) {
    const payload = hex(prng, 8);
    if (prng.chance(0.7)) parts.push({ at: at(), kind: 'propose', client: prng.below(setup.clients), log, payload });
    else parts.push({ at: at(), kind: 'fast-propose', client: prng.below(FAST_CLIENTS), log, payload });
  }
  for (let i = prng.below(4); i > 0; i--)
    parts.push({ at: at(), kind: 'read', log, learner: prng.below(setup.learners) + 1 });
  const command: RetentionCommand = { end: log };
  const payload = JSON.stringify(command);
  parts.push({ at: at(), kind: 'propose', client: prng.below(setup.clients), log: RETENTION, payload });
}

function drawCommand(prng: Prng): CounterCommand {
  const name = `${prng.pick(['a', 'b'])}.${prng.below(8)}`;
  const kind = prng.next();
  if (kind < 0.1) return { clear: prng.pick(['', 'a', 'b.', name]) };
  if (kind < 0.3) return { set: name, to: prng.below(5), ...(prng.chance(0.5) ? { from: prng.below(5) } : {}) };
  return { add: name, by: prng.below(9) - 3, ...(prng.chance(0.5) ? { atLeast: 0 } : {}) };
}

function drawFaults(prng: Prng, setup: Setup, parts: Part[]): void {
  const every = prng.pick([80, 200, 600]);
  for (let at = prng.next() * prng.pick([50, 1_000]); at < setup.faultsMs; at += prng.next() * 2 * every)
    parts.push({ at, ...drawFault(prng, setup) });
  drawDamage(prng, setup, parts);
}

function drawFault(prng: Prng, setup: Setup): Doing {
  const nodes = nodesOf(setup);
  const acceptor = prng.below(setup.acceptors) + 1;
  const how = prng.chance(0.5) ? 'kill' : 'power';
  const kind = prng.next();
  if (kind < 0.14) return { kind: 'crash', node: prng.pick(nodes), how, ms: prng.next() * 500 };
  if (kind < 0.28)
    return { kind: 'crash-at-effect', node: prng.pick(nodes), effects: 1 + prng.below(20), ms: prng.next() * 300 };
  if (kind < 0.35) return { kind: 'crash-at-write', acceptor, writes: 1 + prng.below(8) };
  if (kind < 0.38) return { kind: 'tear', acceptor };
  if (kind < 0.44)
    return {
      kind: 'crash-loop',
      proposer: prng.below(setup.proposers) + 1,
      times: 2 + prng.below(4),
      ms: 5 + prng.next() * 150,
    };
  if (kind < 0.46) return { kind: 'power', ms: nodes.map(() => prng.next() * 300) };
  if (kind < 0.53) return { kind: 'stall', node: prng.pick(nodes), ms: prng.next() * prng.pick([60, 400, 2_000]) };
  if (kind < 0.59) return { kind: 'stall-leader', log: 'a', ms: 300 + prng.next() * 2_000 };
  if (kind < 0.62) return { kind: 'clock', node: prng.pick(nodes), ms: prng.next() * prng.pick([500, 3_600_000]) };
  if (kind < 0.65) return { kind: 'slow-disk', acceptor, factor: prng.pick([10, 100]), ms: prng.next() * 1_500 };
  if (kind < 0.68) return { kind: 'full-disk', acceptor, ms: prng.next() * 1_500 };
  if (kind < 0.71) return { kind: 'failed-sync', acceptor };
  return drawCut(prng, setup);
}

function nodesOf(setup: Setup): string[] {
  const many = (role: string, count: number): string[] => Array.from({ length: count }, (_, i) => `${role}-${i + 1}`);
  return [
    ...many('acceptor', setup.acceptors),
    ...many('proposer', setup.proposers),
    ...many('learner', setup.learners),
  ];
}

function drawCut(prng: Prng, setup: Setup): Doing {
  const nodes = nodesOf(setup);
  const shape = prng.pick(['full', 'one-way', 'isolate', 'pair', 'bridge', 'roles']);
  const links: string[] = [];
  const cut = (a: string, b: string, both: boolean): void => {
    if (a === b) return;
    links.push(`${a}>${b}`);
    if (both) links.push(`${b}>${a}`);
  };
  const side = new Map(nodes.map((node) => [node, prng.chance(0.5)]));
  const [one, two] = [prng.pick(nodes), prng.pick(nodes)];
  const roles = prng.pick([
    ['proposer', 'acceptor'],
    ['acceptor', 'learner'],
    ['proposer', 'proposer'],
    ['proposer', 'learner'],
  ] as const);
  for (const a of nodes)
    for (const b of nodes) {
      if (shape === 'full' && side.get(a) !== side.get(b)) cut(a, b, false);
      // Messages are lost in one direction only.
      if (shape === 'one-way' && side.get(a) === true && side.get(b) === false) cut(a, b, false);
      if (shape === 'isolate' && a === one) cut(a, b, true);
      if (shape === 'pair' && a === one && b === two) cut(a, b, prng.chance(0.5));
      // The two sides cannot reach each other, but both can reach the node `one`.
      if (shape === 'bridge' && a !== one && b !== one && side.get(a) !== side.get(b)) cut(a, b, false);
      if (shape === 'roles' && a.startsWith(roles[0]) && b.startsWith(roles[1]) && prng.chance(0.7))
        cut(a, b, prng.chance(0.7));
    }
  const flaps = prng.chance(0.2) ? 2 + prng.below(4) : 1;
  const stagger = prng.chance(0.3) ? prng.next() * 800 : 0;
  return { kind: 'cut', shape, links, ms: prng.next() * prng.pick([100, 2_000]), flaps, stagger };
}

/**
 * Adds disk damage. Permanent damage (a stale disk image) is limited to a minority of acceptors, so that a quorum with
 * intact disks remains.
 */
function drawDamage(prng: Prng, setup: Setup, parts: Part[]): void {
  const { acceptors, faultsMs } = setup;
  const minority = dispensable(setup);
  const damaged = prng.chance(0.3) ? Array.from({ length: minority }, (_, i) => i + 1) : [];
  const at = (): number => faultsMs * (0.2 + 0.7 * prng.next());
  for (const acceptor of damaged)
    parts.push({ at: at(), kind: 'yesterday', acceptor, ms: prng.next() * 1_000, restart: prng.chance(0.6) });
  // The following kinds of damage are undone once the acceptor has had time to refuse the disk, so they may hit the
  // other acceptors.
  const sound = minority + 1 + prng.below(acceptors - minority);
  if (prng.chance(0.2)) parts.push({ at: at(), kind: 'flip', acceptor: sound, where: prng.next(), bit: prng.below(8) });
  if (prng.chance(0.1))
    parts.push({ at: at(), kind: 'swap', acceptor: sound, other: sound === acceptors ? acceptors - 1 : sound + 1 });
  if (prng.chance(0.15)) parts.push({ at: at(), kind: 'empty', acceptor: sound, ms: 200 + prng.next() * 1_000 });
  if (setup.learners > 1 && prng.chance(0.2))
    parts.push({ at: at(), kind: 'wipe-learner', learner: prng.below(setup.learners) + 1 });
}

/**
 * Returns how many acceptors, counted from the first, may be lost permanently while the rest still form both kinds of
 * quorum.
 */
function dispensable({ acceptors, quorums }: Setup): number {
  const sets = new QuorumSets(acceptors, quorums);
  const positions = Array.from({ length: acceptors }, (_, position) => position);
  const needed = positions.findLastIndex((first) => sets.isCore(positions.slice(first)));
  return Math.min(needed, Math.ceil(acceptors / 2) - 1);
}

/** Formats a plan part for output, such as `1234.5 ms  crash node=acceptor-2 how=power ms=300`. */
export function describe({ at, ...doing }: Part): string {
  const rest = Object.entries(doing)
    .filter(([key]) => key !== 'kind')
    .map(([key, value]) => `${key}=${short(value)}`);
  return `${at.toFixed(1).padStart(8)} ms  ${doing.kind} ${rest.join(' ')}`;
}

function short(value: unknown): string {
  if (typeof value === 'number') return String(Math.round(value * 1_000) / 1_000);
  if (Array.isArray(value))
    return value.length > 8 ? `[${value.slice(0, 8).map(short).join(',')},…]` : `[${value.map(short).join(',')}]`;
  if (typeof value === 'object' || typeof value === 'boolean') return JSON.stringify(value);
  if (typeof value !== 'string') return 'undefined';
  return value.length > 24 ? `${value.slice(0, 24)}…` : value;
}
