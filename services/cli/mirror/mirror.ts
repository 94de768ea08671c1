/**
 * `import --follow`: copies a source that is still in use, by keeping one install open and staging each change. The
 * source's clients need to be stopped only for the final switch, which does not read unchanged keys again.
 */
import { existsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { messageOf } from '#shared/base/errors.ts';
import { sleep } from '#shared/base/retry.ts';
import { ClientError } from '#shared/client/index.ts';
import type { StoreClient } from '#shared/client/store/client.ts';
import { isRetryable } from '#shared/client/store/errors.ts';
import { linkedTo } from '#shared/client/streams.ts';
import type { Recorded } from '#shared/kv/snapshot.ts';
import { countText, showLine } from '#shared/ops/text.ts';
import { realClock } from '#shared/process/clock.ts';
import type { KeyValue } from '#shared/wire/gen-store/etcd/kv.ts';
import { runInstall, PROGRESS_MS, transfer } from '../store/copy.ts';
import type { Copied, CopyOptions, Transferred } from '../store/copy.ts';
import { Fitting } from '../store/fitting.ts';
import type { Installer } from '../store/installer.ts';
import type { StoreContext } from '../store/place.ts';
import { showKey } from '../store/shown.ts';
import { fetchLeaseIds, fetchLeases, fetchOrigin, fetchRevision } from '../store/source.ts';
import { findFirstWrite } from './changes.ts';
import { MirroredKeys } from './keys.ts';
import { findRenewedLeases } from './leases.ts';
import type { Switch } from './switch.ts';
import { fetchUsers, fetchAuthVersion } from './users.ts';
import type { Users } from './users.ts';

export interface Mirrored extends Omit<Copied, 'bytes'> {
  /** The last revision of the source that was copied. */
  readonly sourceRevision: number;
}

/** The interval at which staged changes are flushed and the switch file is checked for. */
const POLL_MS = 200;

/**
 * Mirrors `source` into `target` until the switch. If this rejects, the target is unchanged, unless the error's outcome
 * is unknown.
 */
export async function mirror(
  source: StoreClient,
  target: StoreClient,
  options: CopyOptions & Switch,
  context: StoreContext,
): Promise<Mirrored> {
  let running!: Mirror;
  const fill = async (installer: Installer): Promise<Transferred> => {
    const users = await fetchUsers(source, context);
    const origin = await fetchOrigin(source);
    if (!context.json) context.io.out(`copying ${countText(origin.keys, 'key')} as of revision ${origin.revision}`);
    const keys = new MirroredKeys(source, origin, installer, context);
    await keys.copy();
    running = new Mirror({ source, installer, keys, options, context }, users);
    return transfer(await running.untilSwitch(), installer, options, context);
  };
  const { bytes: _bytes, ...copied } = await runInstall(target, options, fill, context);
  return running.completed(copied);
}

interface Parts {
  readonly source: StoreClient;
  readonly installer: Installer;
  readonly keys: MirroredKeys;
  readonly options: Switch;
  readonly context: StoreContext;
}

class Mirror {
  readonly #parts: Parts;
  #users: Users;
  #lastReport = { line: '', at: -Infinity };

  constructor(parts: Parts, users: Users) {
    this.#parts = parts;
    this.#users = users;
  }

  /**
   * Follows the source until a switch is requested and the source turns out to be idle. Returns the records that remain
   * to be installed besides the staged keys: the origin, leases, roles and users.
   */
  async untilSwitch(): Promise<Recorded[]> {
    const { options, context } = this.#parts;
    const { io, json } = context;
    for (;;) {
      if (!json)
        io.out(
          showLine(`to switch, stop the clients that write or hold leases, and then create the file ${options.file}`),
        );
      await this.#followUntilAsked();
      await rm(options.file, { force: true });
      const rest = await this.#trySwitch().catch(describeOutage);
      io.signal.throwIfAborted();
      if (typeof rest !== 'string') return rest;
      if (json) io.out(JSON.stringify({ notSwitched: rest }));
      else io.err(showLine(`not switched, and still following: ${rest}`));
    }
  }

  /**
   * Builds the result after the install is published, including any writes that reached the source too late. The
   * install cannot be undone, so a failure of this last check is reported instead of thrown.
   */
  async completed(copied: Omit<Copied, 'bytes'>): Promise<Mirrored> {
    const { keys } = this.#parts;
    const late = await this.#lateChanges().catch((error: unknown) => [
      `perhaps the last writes: the source could not be checked after the switch: ${messageOf(error)}`,
    ]);
    return {
      ...copied,
      keys: keys.count,
      refused: late,
      sourceRevision: Number(keys.revision),
    };
  }

  async #followUntilAsked(): Promise<void> {
    const { keys, context } = this.#parts;
    const over = linkedTo(context.io.signal);
    const { signal } = over;
    const following = keys.follow({ signal }).catch((error: unknown) => {
      if (!signal.aborted) throw error;
    });
    try {
      await Promise.race([following, this.#pollUntilAsked(signal)]);
    } finally {
      over.abort();
      await following;
    }
    context.io.signal.throwIfAborted();
  }

  async #pollUntilAsked(signal: AbortSignal): Promise<void> {
    const { source, installer, keys, options } = this.#parts;
    while (!signal.aborted && !existsSync(options.file)) {
      await installer.flush();
      if (performance.now() - this.#lastReport.at >= PROGRESS_MS) {
        const before = keys.revision;
        const newest = await fetchRevision(source).catch(describeOutage);
        if (typeof newest !== 'string' && newest < before) throw diverged(`it is back at revision ${newest}`);
        this.#reportProgress(newest);
      }
      await sleep(realClock, POLL_MS, signal);
    }
  }

  /**
   * Prints how far the mirror is behind. `newest` is the source's current revision, or the error that prevented reading
   * it.
   */
  #reportProgress(newest: bigint | string): void {
    const { io, json } = this.#parts.context;
    const revision = Number(this.#parts.keys.revision);
    const behind = typeof newest === 'string' ? null : Math.max(0, Number(newest) - revision);
    const state = behind === null ? newest : behind === 0 ? 'up to date' : `${countText(behind, 'revision')} behind`;
    const line = json
      ? JSON.stringify({ following: { revision, behind } })
      : showLine(`following at revision ${revision}: ${state}`);
    if (line !== this.#lastReport.line) io.out(line);
    this.#lastReport = { line, at: performance.now() };
  }

  /**
   * Stages the last changes and returns the remaining records (origin, leases, roles, users). Returns a message instead
   * if the switch is not safe now, for example because clients still write to the source.
   */
  async #trySwitch(): Promise<Recorded[] | string> {
    const { source, keys, options, context } = this.#parts;
    const { signal } = context.io;
    const asked = await fetchRevision(source);
    await this.#catchUp(asked);
    const renewed = await findRenewedLeases(source, options.quietMs, context);
    if (renewed.length > 0) return `clients still renew leases at the source: ${renewed.join(', ')}`;
    // Read the leases before the final revision. If a lease has already ended, the deletion of its keys is then
    // included in that revision.
    const leases = await Array.fromAsync(fetchLeases(source, await fetchLeaseIds(source)));
    this.#users = await fetchUsers(source, context, this.#users);
    const { revision, keys: count } = await fetchOrigin(source);
    await this.#catchUp(revision);
    if (count !== keys.count) throw diverged(`it has ${countText(count, 'key')}, and has told of ${keys.count}`);
    const write = await findFirstWrite(source, { after: asked, upTo: revision, signal });
    if (write !== undefined) return `the source is still written to: ${describeWrite(write)}`;
    const { auth, records } = this.#users;
    const misfits = [...keys.refused.values()];
    const fitting = new Fitting((why) => misfits.push(why));
    for (const record of records) fitting.take(record);
    if (misfits.length > 0) return `a store cannot hold ${misfits.join('; ')}`;
    return [{ $case: 'origin', value: { revision, auth } }, ...leases, ...records];
  }

  async #catchUp(upTo: bigint): Promise<void> {
    const { keys, context } = this.#parts;
    if (upTo < keys.revision) throw diverged(`it is back at revision ${upTo}`);
    await keys.follow({ upTo, signal: context.io.signal });
  }

  async #lateChanges(): Promise<string[]> {
    const { source, keys, context } = this.#parts;
    const range = { after: keys.revision, upTo: await fetchRevision(source), signal: context.io.signal };
    const write = await findFirstWrite(source, range);
    return [
      ...(write === undefined
        ? []
        : [`writes to the source during the switch, beginning with ${describeWrite(write)}`]),
      ...((await fetchAuthVersion(source)) === this.#users.version
        ? []
        : ['changes of users or roles during the switch']),
    ];
  }
}

function describeWrite({ key, modRevision }: KeyValue): string {
  return `key ${showKey(key)} at revision ${modRevision}`;
}

/**
 * Returns the message of a transient error and rethrows any other. An outage of the source must not discard what is
 * already staged.
 */
function describeOutage(error: unknown): string {
  if (error instanceof ClientError && isRetryable(error)) return error.message;
  throw error;
}

function diverged(how: string): ClientError {
  const message = `the source is not what was mirrored: ${how}. Was it restored meanwhile? Run the same again`;
  return new ClientError('FAILED_PRECONDITION', message, 'none');
}
