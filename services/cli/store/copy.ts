/** Brings a state from any source into a store. A source is its records, in the order of proto/synod/store/v1/snapshot.proto. */
import { hasReason, SynodError } from '../../../shared/base/errors.ts';
import { decodeText } from '../../../shared/base/text.ts';
import { ClientError } from '../../../shared/client/index.ts';
import type { StoreClient } from '../../../shared/client/store/client.ts';
import { ROOT } from '../../../shared/kv/users.ts';
import type { Recorded } from '../../../shared/kv/snapshot.ts';
import { bytesText, countText } from '../../../shared/ops/text.ts';
import type { User } from '../../../shared/wire/gen-store/etcd/auth.ts';
import type { SnapshotOrigin } from '../../../shared/wire/gen-store/synod/store/v1/snapshot.ts';
import { EXIT, INTERRUPTED, nothingDone, PartialError } from '../exit.ts';
import { Fitting, misfitError, misfitLine } from './fitting.ts';
import { Installer } from './installer.ts';
import type { StoreContext } from './place.ts';

export interface CopyOptions {
  /** Whether the store may have keys. */
  readonly replace: boolean;
  /** A password that root gets in any case. */
  readonly rootPassword: string | undefined;
  /** Called if root needs one, and none is given. */
  readonly askPassword: () => Promise<string>;
}

export interface Copied extends Readonly<Fitting['counts']> {
  /** What the source got too late to be copied. Only `import --follow` finds that out. */
  readonly refused: readonly string[];
  /** Whether the store has the alarm NOSPACE, which an install leaves on: its cause may be the disk of any learner. */
  readonly isFull: boolean;
  /** Of the store afterwards. */
  readonly revision: number;
  /** Whether the store serves callers who do not log in. */
  readonly isOpen: boolean;
  /** Whether login is on only because it was on in the store before. */
  readonly keptLogin: boolean;
  /** They need new passwords. */
  readonly users: readonly string[];
}

/** What an installer needs to publish all that it has got, and what is said of that. */
export interface Transferred {
  readonly origin: SnapshotOrigin;
  readonly rootPassword: string;
  readonly counts: Fitting['counts'];
}

export const PROGRESS_MS = 5_000;

/** If it rejects, the store is as it was, unless the outcome is unknown. */
export function copy(
  records: AsyncIterable<Recorded>,
  client: StoreClient,
  options: CopyOptions,
  context: StoreContext,
): Promise<Copied> {
  return runInstall(client, options, (installer) => transfer(records, installer, options, context), context);
}

/** Begins an install, has it filled, and publishes it. After any failure it is discarded. */
export async function runInstall(
  client: StoreClient,
  { replace }: CopyOptions,
  fill: (installer: Installer) => Promise<Transferred>,
  context: StoreContext,
): Promise<Copied> {
  const { io } = context;
  io.changing?.();
  // Ctrl-C waits until what was staged is given back.
  const ended = io.undoing?.();
  let installer: Installer | undefined;
  let isPublishing = false;
  try {
    installer = await Installer.begin(client, replace, io.signal);
    const { origin, rootPassword, counts } = await fill(installer);
    // Ask first, because the new state may not have the user that this command is logged in as.
    const isFull = await installer.hasSpaceAlarm();
    isPublishing = true;
    const { revision, auth, withoutPassword: users } = await installer.publish(origin, rootPassword);
    const login = { isOpen: !auth, keptLogin: auth && !origin.auth, users };
    return { ...counts, refused: [], isFull, revision: Number(revision), ...login };
  } catch (error) {
    await installer?.discard();
    const isUnknown = isPublishing && !(error instanceof SynodError && error.outcome === 'none');
    if (io.signal.aborted) throw isUnknown ? new PartialError(INTERRUPTED, EXIT.unknown) : nothingDone();
    throw hasReason(error, 'store-not-empty') ? notEmpty(context) : error;
  } finally {
    ended?.();
  }
}

/** Stages the records. If a store cannot hold some of them, it names each one, and then rejects. */
export async function transfer(
  records: AsyncIterable<Recorded> | Iterable<Recorded>,
  installer: Installer,
  options: CopyOptions,
  context: StoreContext,
): Promise<Transferred> {
  const { io } = context;
  let misfits = 0;
  const fitting = new Fitting((why) => {
    misfits++;
    io.err(misfitLine(why));
  });
  let origin: SnapshotOrigin = { revision: 0n, auth: false };
  let root: User | undefined;
  let { rootPassword } = options;
  const passwordOfRoot = async (): Promise<string> => {
    const canLogIn = root !== undefined && (root.options?.noPassword === true || root.password.length > 0);
    return origin.auth && !canLogIn ? options.askPassword() : '';
  };
  const reportProgress = progressReporter(context);
  for await (const record of records) {
    io.signal.throwIfAborted();
    if (record.$case === 'origin') origin = record.value;
    if (record.$case === 'user' && decodeText(record.value.name) === ROOT) root = record.value;
    // All users are known by now, and nobody should be asked only after the long part.
    if (record.$case === 'key') rootPassword ??= await passwordOfRoot();
    const taken = fitting.take(record);
    if (taken !== undefined && misfits === 0) await installer.add(taken);
    reportProgress(fitting.counts);
  }
  if (misfits > 0) throw misfitError(misfits);
  return { origin, rootPassword: rootPassword ?? (await passwordOfRoot()), counts: fitting.counts };
}

/** What it returns may be called for every key: it prints a line only now and then. */
export function progressReporter({ io, json }: StoreContext): (counts: { keys: number; bytes: number }) => void {
  let reportedAt = performance.now();
  return ({ keys, bytes }) => {
    if (performance.now() - reportedAt < PROGRESS_MS) return;
    reportedAt = performance.now();
    io.out(json ? JSON.stringify({ progress: { keys, bytes } }) : `${countText(keys, 'key')}, ${bytesText(bytes)}`);
  };
}

function notEmpty({ place }: StoreContext): ClientError {
  return new ClientError(
    'FAILED_PRECONDITION',
    `the store at ${place.addresses.join(',')} has keys already. Check that it is the one you mean. With --replace, what is copied takes the place of all that it holds`,
    'none',
  );
}
