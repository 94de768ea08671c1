/**
 * One chaos run: starts a cluster of real processes, runs clients that record their history, and injects faults drawn
 * from the seed. It then undoes all faults, waits for the cluster to recover, and checks the history.
 */
import { setMaxListeners } from 'node:events';
import { judgeStore } from '../linear/store/judge.ts';
import type { StoreHistory } from '../linear/store/history.ts';
import { Prng } from '../support/prng.ts';
import { SynodError, messageOf } from '#shared/base/errors.ts';
import { CHANGE, Changes, LOST_DISK } from './changes.ts';
import { ANSWER_MS_MAX, Crew, nameOf, PATIENCE_MS, pause, within } from './crew.ts';
import type { Shape } from './crew.ts';
import { fullDisks, JOURNAL_MIB, syncErrors } from './disks.ts';
import type { Fault, FaultKind, FaultContext, Skipped } from './fault.ts';
import { History } from './history.ts';
import { heal, linkFaults } from './links.ts';
import { networkFaults } from './network.ts';
import { processFaults } from './processes.ts';
import { distrusted, notRemoved, readBack } from './read-back.ts';
import { lastRenewal, renewals, takenBy, tornPairs } from './renewals.ts';
import type { FaultRecord } from './result.ts';
import { shortages } from './shortages.ts';
import { StoreWorkload } from './store/workload.ts';
import { verify } from './verify.ts';
import type { Copy, Judgement } from './verify.ts';
import { Workload } from './workload.ts';

/**
 * The first fault waits at least CALM_MS_MIN and until OK_BEFORE_MIN operations have succeeded. With fewer, the run
 * does not count.
 */
const CALM_MS_MIN = 2_000;
export const OK_BEFORE_MIN = 100;
/** The minimum numbers of successful operations: per second of the run, and after all faults were undone. */
export const OK_PER_SECOND_MIN = 5;
const OK_AFTER_MIN = 50;
/** The rate of store operations as a fraction of `rate`, in addition to the operations on logs. */
const STORE_PART = 0.5;
/** The minimum number of calls that the store must answer for the run to count. */
const STORE_OK_MIN = 20;
/** The ranges, in milliseconds, of the pause between two faults and of a fault's duration. */
const GAP_MS = [300, 2_500] as const;
const HOLD_MS = [200, 3_000] as const;
/** The range of the pause between two renewals. It exceeds the 5 s interval at which members reread their files. */
const RENEWAL_GAP_MS = [6_000, 14_000] as const;
/** The range of the pause between two reconfigurations by the operator. */
const CHANGE_GAP_MS = [3_000, 12_000] as const;
/** If reconfiguration is enabled, a run of at least this many seconds must complete one. */
const CHANGED_SECONDS = 300;
/** Acceptor flags for small journal segments, so that new segments are created often. */
const SEGMENT = ['--journal-segment-bytes', '16MiB', '--journal-bytes-max', `${JOURNAL_MIB}MiB`];

export interface RunOptions {
  readonly seconds: number;
  readonly seed: number;
  readonly shape: Shape;
  readonly clients: number;
  readonly rate: number;
  /** The cluster has TLS, and its certificates are renewed again and again. */
  readonly tls: boolean;
  /** If set, only the kinds of faults whose name matches are injected. */
  readonly only: RegExp | undefined;
  /** Why packet-level network faults are unavailable; undefined if they are available. */
  readonly noNetwork: string | undefined;
  /** The directory to which the members' logs are copied if there is a violation. */
  readonly keep: string;
  readonly say: (line: string) => void;
  readonly signal: AbortSignal;
}

export interface Run {
  readonly history: History;
  readonly store: StoreHistory;
  readonly copies: readonly Copy[];
  readonly faults: readonly FaultRecord[];
  readonly skipped: readonly Skipped[];
  readonly durationMs: number;
  readonly okBeforeFaults: number;
  /** How often members adopted new certificates without a restart during the faults; undefined without TLS. */
  readonly renewalsTaken: number | undefined;
  /** The number of the last configuration. */
  readonly configurations: number;
  readonly judgement: Judgement;
  /** All violations: those found in the history, and those noticed during the run. */
  readonly violations: readonly string[];
}

/** Performs a run and cleans up after it. Throws if the cluster cannot be started or the run is aborted. */
export async function run(options: RunOptions): Promise<Run> {
  const { shape, tls, signal, say } = options;
  setMaxListeners(0, signal);
  const violations: string[] = [];
  const violation = (sentence: string): void => {
    violations.push(sentence);
    say(`VIOLATION: ${sentence}`);
  };
  const roleArguments = { acceptor: [...SEGMENT, '--replace-after', '1s'] };
  const crew = await Crew.start({ shape, tls, roleArguments, onUnexpectedEnd: violation, signal });
  try {
    const done = await inCluster(crew, violations, violation, options);
    if (done.violations.length > 0) crew.keepLogs(options.keep);
    return done;
  } finally {
    await crew.stop();
  }
}

async function inCluster(
  crew: Crew,
  violations: string[],
  violation: (sentence: string) => void,
  options: RunOptions,
): Promise<Run> {
  const { say, signal, clients, rate, seed, seconds } = options;
  const history = new History();
  const began = performance.now();
  const now = (): number => performance.now() - began;
  const workload = new Workload({ crew, history, clients, rate, seed, now });
  const store = new StoreWorkload({ crew, timeline: history, clients, rate: STORE_PART * rate, seed, now });
  const context: FaultContext = { crew, workload, signal, violation };
  const changes = new Changes(context);
  const faults: FaultRecord[] = [];
  let kinds: Kinds;
  let okBeforeFaults: number;
  let renewalsTaken: number | undefined;
  try {
    kinds = await kindsOf(context, changes, options);
    await calm(history, signal);
    okBeforeFaults = history.ok;
    const end = now() + 1_000 * seconds;
    const loop = { context, faults, now, end, say, gapMs: GAP_MS, holdMs: HOLD_MS };
    const renewing = { ...loop, gapMs: RENEWAL_GAP_MS, holdMs: [0, 1] as const };
    await Promise.all([
      injectFaults({ ...loop, kinds: kinds.processes, random: new Prng(seed) }),
      injectFaults({ ...loop, kinds: kinds.links, random: new Prng(seed + 1) }),
      injectFaults({ ...loop, kinds: kinds.shortages, random: new Prng(seed + 2) }),
      injectFaults({ ...renewing, kinds: renewals(context), random: new Prng(seed + 3) }),
      injectFaults({ ...renewing, gapMs: CHANGE_GAP_MS, kinds: kinds.changes, random: new Prng(seed + 4) }),
    ]);
    say('All faults are undone; waiting for everything to come back …');
    await awaitRecovery(context, changes, history);
    renewalsTaken = options.tls ? takenBy(crew) : undefined;
    await lastRenewal(context);
    await store.finish(violation, signal);
  } finally {
    await Promise.all([workload.stop(), store.stop()]);
  }
  for (const kind of [...kinds.processes, ...kinds.links, ...kinds.shortages]) await kind.close?.();
  if (signal.aborted) throw new SynodError('CANCELLED', 'the run was given up');
  const durationMs = now();
  workload.check();
  store.check();
  say(`Reading ${history.logs.size} logs and ${history.decrees.size} decrees at every learner …`);
  const copies = await readBack(crew, [...history.logs.keys(), ...history.decrees.keys()]).catch((error: unknown) => {
    violation(`the learners could not be read when all faults were undone: ${messageOf(error)}`);
    return [];
  });
  for (const text of await distrusted(crew)) violation(text);
  const removed = [...history.removed].flatMap(([log, { overMs }]) => (overMs < Infinity ? [log] : []));
  for (const text of await notRemoved(crew, removed, signal)) violation(text);
  say(`Judging ${history.moments.length} operations …`);
  const judgement = judge(history, copies, store.history);
  const faultCount = faults.filter(({ kind }) => kind !== 'renewal').length;
  const vacuous = vacuousness(history.ok, okBeforeFaults, faultCount, seconds, renewalsTaken);
  if (kinds.changes.length > 0 && seconds >= CHANGED_SECONDS && changes.number === 1)
    vacuous.push('vacuous: the configuration never changed');
  const all = [...violations, ...judgement.violations, ...vacuous];
  const counted = { durationMs, okBeforeFaults, renewalsTaken, configurations: changes.number };
  return {
    history,
    store: store.history,
    copies,
    faults,
    skipped: kinds.skipped,
    ...counted,
    judgement,
    violations: all,
  };
}

/** Checks the histories of the logs, the decrees and the store. */
function judge(history: History, copies: readonly Copy[], store: StoreHistory): Judgement {
  const { violations, histories, operations, states } = verify(history, copies);
  const answered = store.operations.filter(({ told }) => told.kind === 'answer').length;
  return {
    violations: [
      ...violations,
      ...judgeStore(store),
      ...(answered < STORE_OK_MIN
        ? [`vacuous: the store answered ${answered} calls, and ${STORE_OK_MIN} make a run`]
        : []),
    ],
    histories: histories + 1,
    operations: operations + store.operations.length,
    states: states + store.changes.size,
  };
}

/** Returns violations if too little happened for the run to prove anything. */
export function vacuousness(
  ok: number,
  okBefore: number,
  faults: number,
  seconds: number,
  renewalsTaken?: number,
): string[] {
  const least = Math.round(OK_PER_SECOND_MIN * seconds);
  return [
    ...(okBefore < OK_BEFORE_MIN
      ? [`vacuous: ${okBefore} operations succeeded before the first fault, and ${OK_BEFORE_MIN} make a run`]
      : []),
    ...(ok < least ? [`vacuous: ${ok} operations succeeded in ${seconds} s, and ${least} make a run`] : []),
    ...(faults === 0 ? ['vacuous: there was no fault'] : []),
    ...(renewalsTaken === 0
      ? ['vacuous: no member took new certificates while faults came; a run with TLS needs 20 seconds']
      : []),
  ];
}

/**
 * The kinds of faults, in groups. Faults within a group run one at a time; the groups run concurrently. Disk faults
 * belong to `processes`.
 */
interface Kinds {
  readonly processes: readonly FaultKind[];
  readonly links: readonly FaultKind[];
  readonly shortages: readonly FaultKind[];
  readonly changes: readonly FaultKind[];
  readonly skipped: readonly Skipped[];
}

async function kindsOf(context: FaultContext, changes: Changes, { only, noNetwork }: RunOptions): Promise<Kinds> {
  const isWanted = ({ name }: { readonly name: string }): boolean => only?.test(name) ?? true;
  const links = [...linkFaults(context), ...networkFaults(context, noNetwork)].filter(isWanted);
  const all: (FaultKind | Skipped)[] = [...processFaults(context), ...tornPairs(context)].filter(isWanted);
  if (isWanted({ name: 'sync error' })) all.push(syncErrors(context));
  if (isWanted({ name: 'full disk' })) all.push(await fullDisks(context));
  if (isWanted({ name: LOST_DISK })) all.push(changes.lostDisks());
  const operator = isWanted({ name: CHANGE }) ? [await changes.operator()] : [];
  const able = (kinds: readonly (FaultKind | Skipped)[]): FaultKind[] =>
    kinds.flatMap((each) => ('why' in each ? [] : [each]));
  const short = shortages(context).filter(isWanted);
  const skipped = [...all, ...links, ...short].flatMap((each) => ('why' in each ? [each] : []));
  return { processes: able(all), links: able(links), shortages: able(short), changes: operator, skipped };
}

async function calm(history: History, signal: AbortSignal): Promise<void> {
  await pause(CALM_MS_MIN, signal);
  await within(PATIENCE_MS, signal, () => (history.ok >= OK_BEFORE_MIN ? true : undefined));
}

interface FaultLoop {
  readonly context: FaultContext;
  readonly kinds: readonly FaultKind[];
  readonly faults: FaultRecord[];
  readonly now: () => number;
  /** No fault begins after this moment. */
  readonly end: number;
  readonly random: Prng;
  readonly gapMs: readonly [number, number];
  readonly holdMs: readonly [number, number];
  readonly say: (line: string) => void;
}

/** Injects randomly drawn faults one after another until the time is up. */
async function injectFaults({
  context,
  kinds,
  faults,
  now,
  end,
  random,
  gapMs,
  holdMs,
  say,
}: FaultLoop): Promise<void> {
  const { signal, workload } = context;
  if (kinds.length === 0) return;
  const between = ([least, most]: readonly [number, number]): number => least + random.below(most - least);
  for (;;) {
    await pause(Math.min(between(gapMs), end - now() + 1), signal);
    const hold = between(holdMs);
    const fault = weighted(kinds, random).draw(random);
    if (now() > end || signal.aborted) return;
    workload.check();
    const beganMs = now();
    const record: FaultRecord = {
      kind: fault.kind,
      text: fault.text,
      members: fault.members.map(nameOf),
      beganMs,
      endedMs: beganMs,
      note: undefined,
    };
    faults.push(record);
    await injectAndUndo(fault, record, hold, signal);
    record.endedMs = now();
    say(`${(record.beganMs / 1_000).toFixed(1).padStart(7)} s  ${record.text}${noteOf(record)}`);
  }
}

async function injectAndUndo(fault: Fault, record: FaultRecord, holdMs: number, signal: AbortSignal): Promise<void> {
  try {
    record.note = await fault.begin();
    await pause(holdMs, signal);
  } finally {
    const endNote = await fault.end();
    record.note = [record.note ?? [], endNote ?? []].flat().join('; ') || undefined;
  }
}

const noteOf = ({ note }: FaultRecord): string => (note === undefined ? '' : ` (${note})`);

function weighted(kinds: readonly FaultKind[], random: Prng): FaultKind {
  let left = random.below(kinds.reduce((sum, { weight }) => sum + weight, 0));
  return kinds.find(({ weight }) => (left -= weight) < 0) ?? (kinds[0] as FaultKind);
}

/** Restarts and heals all members, then checks that they become ready and that client operations succeed again. */
async function awaitRecovery(
  { crew, signal, violation }: FaultContext,
  changes: Changes,
  history: History,
): Promise<void> {
  await crew.back(crew.members);
  const healed = async (): Promise<true | undefined> =>
    (await heal(crew, crew.members, ANSWER_MS_MAX)).length === 0 ? true : undefined;
  if ((await within(PATIENCE_MS, signal, healed)) === undefined) violation('faults of links could not be undone');
  if (signal.aborted) return;
  await changes.finish();
  try {
    await crew.cluster.ready(changes.members);
  } catch (error) {
    violation(`after all faults were undone: ${messageOf(error)}`);
  }
  const before = history.ok;
  await pause(CALM_MS_MIN, signal);
  const isWorking = (): true | undefined => (history.ok >= before + OK_AFTER_MIN ? true : undefined);
  if ((await within(PATIENCE_MS, signal, isWorking)) === undefined)
    violation(
      `only ${history.ok - before} operations succeeded within ${PATIENCE_MS / 1_000} s after all faults were undone`,
    );
}
