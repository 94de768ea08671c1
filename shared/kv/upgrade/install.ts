/**
 * Installs a complete state into an old store (proto/synod/store/v1/install.proto). Its parts are staged in the idle
 * bank, and one command then makes that bank live. Each install has a unique number, so a duplicate or late step
 * changes nothing that clients see.
 */
import { decodeJson, encodeJson } from '#shared/machine/json.ts';
import type { ReadableRows, WritableRows } from '#shared/machine/state-machine.ts';
import type { Install } from '#shared/wire/gen-store/synod/store/upgrade/v1/command.ts';
import { InstallResponse } from '#shared/wire/gen-store/synod/store/v1/install.ts';
import type { InstallPart, InstallPublish } from '#shared/wire/gen-store/synod/store/v1/install.ts';
import { Refusal } from '../errors.ts';
import { firstRevisionAfter } from '../first-revision.ts';
import { PAGE } from '../steps.ts';
import type { Steps } from '../steps.ts';
import { clearIdle, idleRowsOf, liveRowsOf } from './banks.ts';
import { compact } from './compaction.ts';
import { STEP_MS } from './head.ts';
import type { Head } from './head.ts';
import { eachKey } from './reading.ts';
import { rowKeys } from './rows.ts';
import { settleRights } from './staged-rights.ts';
import { requireLeases, stage, stageChange } from './staging.ts';
import type { Tally } from './staging.ts';
import { beginCounting } from './usage.ts';

interface Staged extends Tally {
  readonly replace: boolean;
  parts: number;
  /** Whether some keys arrived as changes. Those may precede their leases, so the leases are checked at publication. */
  hasChanges?: true;
}

/** The content of the `install` row. */
interface Installs {
  /** The number of the most recently started install. */
  last: number;
  /** The progress of that install, until it is published or discarded. */
  staged?: Staged | undefined;
  /** The last published install and its response. */
  published?: { readonly id: number; readonly answer: unknown };
}

/**
 * Staged leases must not run down during the install. They start about a year ahead on the lease clock, which jumps
 * there when the state goes live.
 */
const CLOCK_AHEAD_MS = 2 ** 35;

/**
 * Applies one step of an install. `all` holds the rows of both banks. If the step's content is refused, the whole
 * install is discarded.
 */
export function* install(all: WritableRows, head: Head, command: Install): Steps<void> {
  const installs = installsIn(all);
  const { id, step } = command.request ?? {};
  if (step?.$case === 'begin') return yield* begin(all, head, installs, step.value.replace);
  if (step === undefined) {
    discard(installs, head);
    save(all, installs);
    return void skipRevisions(head, head.revision, command);
  }
  if (step.$case === 'publish' && installs.published?.id === Number(id)) return;
  const staged = installs.last === Number(id) ? installs.staged : undefined;
  if (staged === undefined) return;
  try {
    if (step.$case === 'discard') discard(installs, head);
    else if (step.$case === 'part') yield* addPart(idleRowsOf(all, head), staged, step.value);
    else {
      const answer = yield* publish(all, head, staged, { ...command, ...step.value });
      installs.published = { id: installs.last, answer: InstallResponse.toJSON(answer) };
      // The banks have been switched, so this discards the replaced state.
      discard(installs, head);
    }
  } catch (error) {
    if (!(error instanceof Refusal)) throw error;
    discard(installs, head);
  }
  save(all, installs);
}

function* begin(all: WritableRows, head: Head, installs: Installs, replace: boolean): Steps<void> {
  if (!replace) yield* requireNoKeys(all, head);
  discard(installs, head);
  clearIdle(all, head);
  if (!head.hasLeftovers) {
    installs.last++;
    const clock = head.clock + CLOCK_AHEAD_MS;
    installs.staged = { replace, parts: 0, sub: 0, bytes: 0, revision: 0, hasLongKeys: false, clock };
    yield* beginCounting(idleRowsOf(all, head));
  }
  save(all, installs);
}

function* addPart(idle: WritableRows, staged: Staged, { index, records, changes }: InstallPart): Steps<void> {
  if (index < staged.parts) return;
  if (index > staged.parts) throw new Refusal('a part of the install is missing');
  for (const [at, { record }] of records.entries()) {
    stage(idle, staged, record);
    if (at % PAGE === PAGE - 1) yield;
  }
  for (const [at, change] of changes.entries()) {
    stageChange(idle, staged, change);
    staged.hasChanges = true;
    if (at % PAGE === PAGE - 1) yield;
  }
  staged.parts++;
}

function* publish(
  all: WritableRows,
  head: Head,
  staged: Staged,
  how: Install & InstallPublish,
): Steps<InstallResponse> {
  const { parts, origin = { revision: 0n, auth: false }, rootPassword, tokenKey } = how;
  if (parts !== staged.parts) throw new Refusal('a part of the install is missing');
  if (!staged.replace) yield* requireNoKeys(all, head);
  if (staged.hasChanges === true) yield* requireLeases(idleRowsOf(all, head));
  const login = { isOn: origin.auth, rootHash: rootPassword, tokenKey };
  const rights = yield* settleRights(idleRowsOf(all, head), liveRowsOf(all, head), login);
  head.isUpper = !head.isUpper;
  head.bytes = staged.bytes;
  head.marks = [];
  head.hasLongKeys = staged.hasLongKeys;
  head.clock = Math.max(head.clock, staged.clock);
  head.stepMax = STEP_MS;
  const revision = skipRevisions(head, Math.max(Number(origin.revision), staged.revision), how);
  // The new state has no history to sweep.
  head.swept = head.compacted;
  head.sweepAt = { revision: head.compacted, sub: 0 };
  return InstallResponse.fromPartial({ ...rights, revision });
}

/**
 * Raises the revision and compacts, as the last step of every install and restore, so that watchers of earlier
 * revisions must list again. `skipRevisions` in `../first-revision.ts` explains the margin.
 */
function skipRevisions(head: Head, source: number, { unixMs }: Install): bigint {
  // Skip at least two revisions. An up-to-date watch waits for the next one, and must get a compaction error for it.
  head.revision = Math.max(head.revision + 2, firstRevisionAfter(source, Number(unixMs)));
  compact(head, BigInt(head.revision));
  return BigInt(head.revision);
}

function discard(installs: Installs, head: Head): void {
  head.hasLeftovers ||= installs.staged !== undefined;
  installs.staged = undefined;
}

function* requireNoKeys(all: WritableRows, head: Head): Steps<void> {
  yield* eachKey(liveRowsOf(all, head), head, { from: new Uint8Array(0), below: undefined }, head.revision, () => {
    throw new Refusal('the store has keys');
  });
}

function installsIn(rows: ReadableRows): Installs {
  const row = rows.get(rowKeys.install);
  return row === undefined ? { last: 0 } : (decodeJson(row) as Installs);
}

function save(rows: WritableRows, installs: Installs): void {
  rows.set(rowKeys.install, encodeJson(installs));
}
