/**
 * Copies a complete state into a store. The state is a stream of records in the order defined by
 * proto/synod/store/v1/snapshot.proto, and can come from any source.
 */
import { hasReason, SynodError } from '#shared/base/errors.ts';
import { decodeText } from '#shared/base/text.ts';
import { ClientError } from '#shared/client/index.ts';
import type { StoreClient } from '#shared/client/store/client.ts';
import { ROOT } from '#shared/kv/users.ts';
import type { Recorded } from '#shared/kv/snapshot.ts';
import { bytesText, countText } from '#shared/ops/text.ts';
import type { User } from '#shared/wire/gen-store/etcd/auth.ts';
import type { SnapshotOrigin } from '#shared/wire/gen-store/synod/store/v1/snapshot.ts';
import { EXIT, INTERRUPTED, nothingDone, PartialError } from '../exit.ts';
import { Fitting, misfitError, misfitLine } from './fitting.ts';
import { Installer } from './installer.ts';
import type { StoreContext } from './place.ts';

export interface CopyOptions {
  /** Allows a target store that already has keys. Its contents are replaced. */
  readonly replace: boolean;
  /** If set, the user root gets this password, even if the source has one for root. */
  readonly rootPassword: string | undefined;
  /** Prompts for root's password. Called only if root needs one and `rootPassword` is not set. */
  readonly askPassword: () => Promise<string>;
}

export interface Copied extends Readonly<Fitting['counts']> {
  /** Descriptions of changes that reached the source too late to be copied. Only `import --follow` detects these. */
  readonly refused: readonly string[];
  /**
   * Whether the target has a NOSPACE alarm. An install does not clear it, because the cause may be a full disk at any
   * learner.
   */
  readonly isFull: boolean;
  /** The target's revision after the install. */
  readonly revision: number;
  /** Whether the target serves unauthenticated clients. */
  readonly isOpen: boolean;
  /** True if the source had authentication disabled, but it stays enabled because the target had it enabled. */
  readonly keptLogin: boolean;
  /** The users whose passwords could not be copied, and who need new ones. */
  readonly users: readonly string[];
}

/** The result of staging all records: the arguments for `Installer.publish`, and the counts to report. */
export interface Transferred {
  readonly origin: SnapshotOrigin;
  readonly rootPassword: string;
  readonly counts: Fitting['counts'];
}

export const PROGRESS_MS = 5_000;

/**
 * Installs the records into a store. If this rejects, the store is unchanged, unless the error's outcome is unknown.
 */
export function copy(
  records: AsyncIterable<Recorded>,
  client: StoreClient,
  options: CopyOptions,
  context: StoreContext,
): Promise<Copied> {
  return runInstall(client, options, (installer) => transfer(records, installer, options, context), context);
}

/**
 * Begins an install, calls `fill` to stage its contents, and publishes it. After any failure, the staged data is
 * discarded.
 */
export async function runInstall(
  client: StoreClient,
  { replace }: CopyOptions,
  fill: (installer: Installer) => Promise<Transferred>,
  context: StoreContext,
): Promise<Copied> {
  const { io } = context;
  io.changing?.();
  // Delay the exit on Ctrl-C until the staged data has been discarded.
  const ended = io.undoing?.();
  let installer: Installer | undefined;
  let isPublishing = false;
  try {
    installer = await Installer.begin(client, replace, io.signal);
    const { origin, rootPassword, counts } = await fill(installer);
    // Check the alarm before publishing: the installed state may not contain the user that this command is logged in
    // as.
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

/** Stages the records. If some exceed the limits of a store, prints each of them and then rejects. */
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
    // Users precede keys, so root is known by the first key. Prompt now instead of after the long copy of the keys.
    if (record.$case === 'key') rootPassword ??= await passwordOfRoot();
    const taken = fitting.take(record);
    if (taken !== undefined && misfits === 0) await installer.add(taken);
    reportProgress(fitting.counts);
  }
  if (misfits > 0) throw misfitError(misfits);
  return { origin, rootPassword: rootPassword ?? (await passwordOfRoot()), counts: fitting.counts };
}

/** Returns a function that prints the progress at most once every PROGRESS_MS, so it can be called for every key. */
export function progressReporter({ print }: StoreContext): (counts: { keys: number; bytes: number }) => void {
  let reportedAt = performance.now();
  return ({ keys, bytes }) => {
    if (performance.now() - reportedAt < PROGRESS_MS) return;
    reportedAt = performance.now();
    print({ progress: { keys, bytes } }, () => `${countText(keys, 'key')}, ${bytesText(bytes)}`);
  };
}

function notEmpty({ place }: StoreContext): ClientError {
  return new ClientError(
    'FAILED_PRECONDITION',
    `the store at ${place.addresses.join(',')} has keys already. Check that it is the one you mean. With --replace, all its keys are replaced`,
    'none',
  );
}
