/**
 * Installs a complete state into a store (proto/synod/store/v1/install.proto). Its parts are staged in a new
 * generation, and one command then makes that generation live. Each install has a unique number, so a duplicate or late
 * step changes nothing that clients see.
 */
import { InstallResponse } from '#shared/wire/gen-store/synod/store/v1/install.ts';
import type { InstallPart, InstallPublish, InstallRequest } from '#shared/wire/gen-store/synod/store/v1/install.ts';
import { ALL_KEYS } from './bounds.ts';
import { Refusal } from './errors.ts';
import { skipRevisions } from './first-revision.ts';
import { Generation } from './generation.ts';
import { STEP_MS } from './head.ts';
import { eachKey, Reader } from './reader.ts';
import { settleUsers, stageChange, stageRecord } from './staging.ts';
import type { Staged, StoreState } from './state.ts';
import { Pace } from './steps.ts';
import type { Steps } from './steps.ts';

/**
 * Staged leases must not run down during the install. They start about a year ahead on the lease clock, which jumps
 * there when the state goes live.
 */
const CLOCK_AHEAD_MS = 2 ** 35;
const DONE = InstallResponse.fromPartial({});

/** Applies one step of an install. If the step's content is refused, the whole install is discarded. */
export function* install(store: StoreState, { id, step }: InstallRequest, unixMs: number): Steps<InstallResponse> {
  const { installs } = store;
  if (step === undefined) throw new Refusal('the install names no step');
  if (step.$case === 'begin') return yield* begin(store, step.value.replace);
  if (step.$case === 'publish' && installs.published?.id === Number(id))
    return InstallResponse.fromJSON(installs.published.answer);
  const [progress, staged] = [installs.staged, store.staged];
  if (installs.last !== Number(id) || progress === undefined || staged === undefined) {
    if (step.$case === 'discard') return DONE;
    throw new Refusal('this install has ended, or another one has taken its place');
  }
  let answer = DONE;
  try {
    if (step.$case === 'discard') discardInstall(store);
    else if (step.$case === 'part') yield* addPart(staged, progress, step.value);
    else answer = yield* publish(store, staged, progress, { ...step.value, unixMs });
  } catch (error) {
    if (error instanceof Refusal) discardInstall(store);
    throw error;
  }
  store.saveInstalls();
  return answer;
}

/** Abandons the install in progress, if any. Later sweeps remove its rows. */
export function discardInstall(store: StoreState): void {
  if (store.staged === undefined) return;
  store.head.hasLeftovers = true;
  store.staged = store.installs.staged = undefined;
  store.saveInstalls();
}

function* begin(store: StoreState, replace: boolean): Steps<InstallResponse> {
  if (!replace) yield* requireNoKeys(store);
  discardInstall(store);
  const { installs, head } = store;
  installs.last++;
  installs.staged = { replace, clock: head.clock + CLOCK_AHEAD_MS, parts: 0, events: 0, revision: 0 };
  store.staged = new Generation(store.rows, installs.last + 1);
  store.saveInstalls();
  return { ...DONE, id: BigInt(installs.last) };
}

function* addPart(staged: Generation, progress: Staged, { index, records, changes }: InstallPart): Steps<void> {
  if (index < progress.parts) return;
  if (index > progress.parts) throw new Refusal('a part of the install is missing');
  const pace = new Pace();
  for (const { record } of records) {
    stageRecord(staged, progress, record);
    if (pace.isPauseAfter(0)) yield;
  }
  for (const change of changes) {
    stageChange(staged, progress, change);
    if (pace.isPauseAfter(0)) yield;
  }
  progress.parts++;
}

function* publish(
  store: StoreState,
  staged: Generation,
  progress: Staged,
  { parts, origin, rootPassword, unixMs }: InstallPublish & { readonly unixMs: number },
): Steps<InstallResponse> {
  const { head, installs } = store;
  if (parts !== progress.parts) throw new Refusal('a part of the install is missing');
  if (!progress.replace) yield* requireNoKeys(store);
  if (staged.leases.hasOrphanedKeys) throw new Refusal('the install has a key without its lease');
  const login = settleUsers(staged.users, store.live.users, origin?.auth === true, rootPassword);
  // Swap the generations, so that `discardInstall` below discards the old one.
  [store.live, store.staged] = [staged, store.live];
  head.generation = staged.number;
  head.clock = Math.max(head.clock, progress.clock);
  head.stepMax = STEP_MS;
  skipRevisions(head, Math.max(Number(origin?.revision ?? 0), progress.revision), unixMs);
  // The new state has no history to sweep.
  head.swept = head.compacted;
  head.sweepAt = { revision: head.compacted, sub: 0 };
  const answer = { ...DONE, ...login, revision: BigInt(head.revision) };
  installs.published = { id: installs.last, answer: InstallResponse.toJSON(answer) };
  discardInstall(store);
  return answer;
}

function* requireNoKeys(store: StoreState): Steps<void> {
  yield* eachKey(Reader.at(store).pages(ALL_KEYS), () => {
    throw new Refusal('the store has keys');
  });
}
