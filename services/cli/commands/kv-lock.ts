/**
 * `synodctl kv lock`, `kv elect` and `kv lease`. Locks and leaderships are tied to a lease, so they end soon after
 * their holder dies.
 */
import { hasReason, messageOf } from '#shared/base/errors.ts';
import { ClientError } from '#shared/client/index.ts';
import { ElectionService } from '#shared/wire/gen-store/etcd/election.ts';
import { KVService, LeaseService } from '#shared/wire/gen-store/etcd/rpc.ts';
import { OK } from '../context.ts';
import { EXIT, LostError, PartialError } from '../exit.ts';
import type { Io } from '../io.ts';
import { withStore } from '#shared/client/store/client.ts';
import type { StoreClient } from '#shared/client/store/client.ts';
import { renewLeases } from '#shared/client/store/renewals.ts';
import { runCommand } from '../store/command.ts';
import type { HeldLease } from '#shared/client/store/held.ts';
import { firstOf, acquire } from '#shared/client/store/lock-queue.ts';
import type { Acquired } from '#shared/client/store/lock-queue.ts';
import { changeStore } from '../store/place.ts';
import type { StoreContext } from '../store/place.ts';
import { UsageError } from '#shared/base/usage.ts';
import { leaseText, readLease } from '#shared/ops/values.ts';
import { formOf, jsonBytes, jsonKey, readBytes, showBytes, showKey, requireKey, FORM_FLAGS } from '../store/shown.ts';
import { storeCommand, group } from '../declare.ts';
import { syntax } from '../flags.ts';
import { seconds } from '../parse.ts';

/** The longest time to live of the lease behind a lock or a leadership, and of any lease, in seconds. */
const LOCK_TTL_MAX = 3_600;
const TTL_MAX = 9_000_000_000;

const TTL_FLAG = syntax().option(
  '--ttl <seconds>',
  'how soon the next in line takes over if this process dies',
  seconds('--ttl', LOCK_TTL_MAX),
  10,
);

export const lockCommand = storeCommand({
  name: 'lock',
  summary: 'Run a command while holding a lock; without a command, hold the lock until Ctrl-C.',
  details:
    'The command finds its fencing token in SYNOD_LOCK_TOKEN, and its exit code becomes that of synodctl. If the lock cannot be renewed, the command and its child processes get SIGTERM, and SIGKILL when the lock expires; if standard input is a terminal, only the command itself gets them. Every key that begins with NAME/ counts as a holder, so keep other keys out of there.',
  examples: ['synodctl kv lock nightly -- ./backup.sh --full', 'synodctl kv lock nightly --timeout 10 -- ./backup.sh'],
  takes: syntax(TTL_FLAG).argument('<name>').argument('[command...]'),
  async run([name, command], options, context) {
    const { io, print } = context;
    if (command[0] === '') throw new UsageError('the COMMAND is empty: check the variables of your shell');
    const request = {
      name: requireKey(name),
      value: new Uint8Array(0),
      what: `the lock ${name}`,
      why: `somebody else holds the lock ${name}`,
    };
    return withLock(request, options, context, async ({ lease: held, key, token, revision }) => {
      const [program, ...args] = command;
      if (program !== undefined) {
        // SYNOD_LOCK_TOKEN can be compared with the tokens of the TypeScript client, and ETCD_LOCK_REV with those of etcdctl.
        const tokens = { SYNOD_LOCK_TOKEN: String(token), ETCD_LOCK_REV: String(revision) };
        const env = { ...io.env, ...tokens, ETCD_LOCK_KEY: showBytes(key) };
        const code = await runCommand(program, args, { ...io, env }, held);
        if (!held.isLost) return code;
        const after = `Its command ended with code ${code}, and may not have finished its work`;
        throw new LostError(`${lostText(request.what, held)}. ${after}`);
      }
      print({ ...jsonKey(key), token, revision }, () => `${name} is locked by ${showKey(key)}, until Ctrl-C`);
      return holdUntilInterrupted(request.what, held, io);
    });
  },
});

export const electCommand = storeCommand({
  name: 'elect',
  summary: 'Campaign in an election, and lead until Ctrl-C; without a value, print the leader.',
  details: 'Every key that begins with NAME/ counts as a candidate, so keep other keys out of there.',
  examples: ['synodctl kv elect primary node-1', 'synodctl kv elect primary'],
  takes: syntax(FORM_FLAGS, TTL_FLAG).argument('<name>').argument('[value]'),
  async run([name, text], options, context) {
    const { io, print, place } = context;
    const form = formOf(options);
    const election = requireKey(name);
    const printLeader = (key: Uint8Array, value: Uint8Array, more = ''): void => {
      print(
        { election: name, ...jsonKey(key), ...jsonBytes(value, form) },
        () => `${name} is led by ${showBytes(value, form)}${more}`,
      );
    };
    if (text === undefined) {
      const { kv } = await withStore(place, (client) =>
        client.call(ElectionService.leader, { name: election }, { repeatable: true }).catch((error: unknown) => {
          if (hasReason(error, 'no-election-leader')) return { kv: undefined };
          throw error;
        }),
      );
      if (kv === undefined) io.err(`nobody leads ${name}`);
      else printLeader(kv.key, kv.value);
      return kv === undefined ? EXIT.refused : OK;
    }
    const value = readBytes(text, form);
    const request = { name: election, value, what: `the lead of ${name}`, why: `somebody else leads ${name}` };
    return withLock(request, options, context, ({ lease, key }) => {
      printLeader(key, value, ', until Ctrl-C');
      return holdUntilInterrupted(request.what, lease, io);
    });
  },
});

/** After the wait for a lock has timed out, the time limit for looking up the key that blocks it, in milliseconds. */
const STRAY_MS = 1_000;

interface LockRequest {
  readonly name: Uint8Array;
  readonly value: Uint8Array;
  /**
   * Names the lock or leadership in the messages for its loss and for Ctrl-C. Ctrl-C may come before any store has
   * answered.
   */
  readonly what: string;
  /** The error message if the wait times out while another holder is ahead in the queue. */
  readonly why: string;
}

/**
 * Waits for the lock, calls `run`, and releases the lock. Ctrl-C waits for the release, so that the next in line can
 * take over at once.
 */
async function withLock(
  { name, value, what, why }: LockRequest,
  { ttl, timeout }: { readonly ttl: number; readonly timeout?: number },
  { io, place }: StoreContext,
  run: (acquired: Acquired) => Promise<number>,
): Promise<number> {
  const { signal } = io;

  const limits = timeout === undefined ? { signal } : { signal, timeoutMs: place.timeoutMs };
  const takenError = new ClientError('ABORTED', why, 'none');
  const taken = (): ClientError => takenError;
  const done = io.undoing?.();
  try {
    return await withStore(place, async (client) => {
      const acquired = await acquire(client, { name, value, ttl, taken }, limits).catch(async (error: unknown) => {
        // Do not exit with 0: the next command in a script would assume that it holds the lock.
        if (signal.aborted) throw new PartialError(`interrupted while it waited for ${what}`, EXIT.interrupted);
        throw (error === takenError ? await strayError(client, name, what) : undefined) ?? error;
      });
      return run(acquired).finally(() => acquired.lease.release());
    });
  } finally {
    done?.();
  }
}

/**
 * Returns an error if the lock is blocked by a key without a lease, which would never go away. Returns undefined if the
 * first key in the queue has a lease, or cannot be read quickly.
 */
async function strayError(client: StoreClient, name: Uint8Array, what: string): Promise<ClientError | undefined> {
  const answer = await client
    .ask(KVService.range, firstOf(name), { effect: 'none', timeoutMs: STRAY_MS })
    .catch(() => undefined);
  const first = answer?.kvs[0];
  if (first?.lease !== 0n) return undefined;
  const text = `the key ${showKey(first.key)} is ahead for ${what}, and has no lease that would end it: keep other keys out of ${showKey(name)}/`;
  return new ClientError('ABORTED', text, 'none');
}

function lostText(what: string, { lost }: Pick<HeldLease, 'lost'>): string {
  return `${what} was lost (${messageOf(lost.reason)})`;
}

/** Resolves on Ctrl-C, and rejects if the lease is lost first. */
function holdUntilInterrupted(what: string, { lost }: HeldLease, { signal }: Io): Promise<number> {
  return new Promise((resolve, reject) => {
    const end = (): void => {
      if (signal.aborted) resolve(OK);
      else if (lost.aborted) reject(new LostError(lostText(what, { lost })));
    };
    end();
    for (const each of [signal, lost]) each.addEventListener('abort', end);
  });
}

const grant = storeCommand({
  name: 'grant',
  summary: 'Create a lease, and print its id.',
  examples: ['synodctl kv put here yes --lease "$(synodctl kv lease grant 60)"'],
  takes: syntax()
    .argument('<seconds>', 'its time to live', seconds('SECONDS', TTL_MAX))
    .argument('[id]', 'its id in hex digits (default: a new one)', readLease),
  async run([ttl, ID = 0n], _flags, context) {
    const TTL = BigInt(ttl);
    const lease = await changeStore(context, (client) => client.call(LeaseService.leaseGrant, { TTL, ID }));
    const granted = leaseText(lease.ID);
    // Print only the id, so that a script can use the output as an argument.
    context.print({ lease: granted, ttl: Number(lease.TTL) }, () => granted);
    return OK;
  },
});

const revoke = storeCommand({
  name: 'revoke',
  summary: 'End a lease, and delete its keys.',
  examples: ['synodctl kv lease revoke 694d8a1c2f3e4b05'],
  takes: syntax().argument('<id>', 'the id of the lease', readLease),
  async run([ID], _flags, context) {
    await changeStore(context, (client) => client.call(LeaseService.leaseRevoke, { ID }));
    const lease = leaseText(ID);
    context.print({ lease, revoked: true }, () => `lease ${lease} is ended, and its keys are deleted`);
    return OK;
  },
});

const renew = storeCommand({
  name: 'renew',
  summary: 'Reset the remaining time of a lease to its full time to live.',
  examples: ['synodctl kv lease renew 694d8a1c2f3e4b05'],
  takes: syntax().argument('<id>', 'the id of the lease', readLease),
  async run([id], _flags, context) {
    const [ttl = 0] = await changeStore(context, (client) => renewLeases(client, [id], context.place.timeoutMs));
    if (ttl === 0) return noLease(id, context);
    const lease = leaseText(id);
    context.print({ lease, ttl }, () => `${lease} lives for ${ttl} seconds again`);
    return OK;
  },
});

const show = storeCommand({
  name: 'show',
  summary: 'Show all leases, or one lease with its keys.',
  examples: ['synodctl kv lease show'],
  takes: syntax().argument('[id]', 'the id of the lease', readLease),
  async run([given], _flags, context) {
    const { print, place } = context;
    return withStore(place, async (client) => {
      const repeatable = { repeatable: true };
      const ids =
        given === undefined
          ? (await client.call(LeaseService.leaseLeases, {}, repeatable)).leases.map(({ ID }) => ID)
          : [given];
      for (const ID of ids) {
        const { TTL, grantedTTL, keys } = await client.call(
          LeaseService.leaseTimeToLive,
          { ID, keys: given !== undefined },
          repeatable,
        );
        if (TTL < 0n && given !== undefined) return noLease(ID, context);
        if (TTL < 0n) continue;
        const [left, ttl] = [Number(TTL), Number(grantedTTL)];
        const named = given === undefined ? {} : { keys: keys.map((key) => showBytes(key)) };
        print({ lease: leaseText(ID), left, ttl, ...named }, () => [
          `${leaseText(ID)}\t${left} of ${ttl} seconds left`,
          ...keys.map((key) => `\t${showKey(key)}`),
        ]);
      }
      return OK;
    });
  },
});

export const leaseCommands = group('lease', 'Manage leases; when a lease ends, its keys are deleted.', [
  grant,
  renew,
  revoke,
  show,
]);

function noLease(id: bigint, { io }: StoreContext): number {
  io.err(`there is no lease ${leaseText(id)}: it has ended, or never was`);
  return EXIT.refused;
}
