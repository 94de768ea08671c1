/** `synodctl kv lock`, `kv elect` and `kv lease`: what ends with the process that holds it, or soon after. */
import { hasReason, messageOf } from '../../../shared/base/errors.ts';
import { ClientError } from '../../../shared/client/index.ts';
import { ElectionService } from '../../../shared/wire/gen-store/etcd/election.ts';
import { KVService, LeaseService } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import { OK, parseSeconds } from '../context.ts';
import { EXIT, LostError, PartialError } from '../exit.ts';
import type { Io } from '../io.ts';
import { withStore } from '../../../shared/client/store/client.ts';
import type { StoreClient } from '../../../shared/client/store/client.ts';
import { renewLeases } from '../../../shared/client/store/renewals.ts';
import { runCommand } from '../store/command.ts';
import type { HeldLease } from '../../../shared/client/store/held.ts';
import { firstOf, acquire } from '../../../shared/client/store/lock-queue.ts';
import type { Acquired } from '../../../shared/client/store/lock-queue.ts';
import { changeStore } from '../store/place.ts';
import type { StoreContext } from '../store/place.ts';
import { UsageError } from '../../../shared/ops/usage.ts';
import { leaseText, readLease } from '../../../shared/ops/values.ts';
import { formOf, jsonBytes, jsonKey, readBytes, showBytes, showKey } from '../store/shown.ts';
import type { FormOptions } from '../store/shown.ts';
import { requireKey } from './kv.ts';

export interface HoldOptions extends FormOptions {
  readonly ttl?: string;
  /** How long to wait for the lock. */
  readonly timeout?: string;
}

/** Seconds. */
const TTL = 10;
const HELD_TTL_MAX = 3_600;
const TTL_MAX = 9_000_000_000;

export async function lock(
  name: string,
  command: readonly string[],
  options: HoldOptions,
  context: StoreContext,
): Promise<number> {
  const { io, json } = context;
  if (command[0] === '') throw new UsageError('the COMMAND is empty: check the variables of your shell');
  const wish = {
    name: requireKey(name),
    value: new Uint8Array(0),
    what: `the lock ${name}`,
    why: `somebody else holds the lock ${name}`,
  };
  return holding(wish, options, context, async ({ lease: held, key, token, revision }) => {
    const [program, ...args] = command;
    if (program !== undefined) {
      // SYNOD_LOCK_TOKEN can be compared with the tokens of the TypeScript client, and ETCD_LOCK_REV with those of etcdctl.
      const tokens = { SYNOD_LOCK_TOKEN: String(token), ETCD_LOCK_REV: String(revision) };
      const env = { ...io.env, ...tokens, ETCD_LOCK_KEY: showBytes(key) };
      const code = await runCommand(program, args, { ...io, env }, held);
      if (!held.isLost) return code;
      const after = `Its command ended with code ${code}, and may not have finished its work`;
      throw new LostError(`${lostText(wish.what, held)}. ${after}`);
    }
    io.out(
      json
        ? JSON.stringify({ ...jsonKey(key), token, revision })
        : `${name} is locked by ${showKey(key)}, until Ctrl-C`,
    );
    return untilEnd(wish.what, held, io);
  });
}

export async function elect(
  name: string,
  text: string | undefined,
  options: HoldOptions,
  context: StoreContext,
): Promise<number> {
  const { io, json, place } = context;
  const form = formOf(options);
  const election = requireKey(name);
  const say = (key: Uint8Array, value: Uint8Array, more = ''): void => {
    const said = { election: name, ...jsonKey(key), ...jsonBytes(value, form) };
    io.out(json ? JSON.stringify(said) : `${name} is led by ${showBytes(value, form)}${more}`);
  };
  if (text === undefined) {
    const { kv } = await withStore(place, (client) =>
      client.call(ElectionService.leader, { name: election }, { repeatable: true }).catch((error: unknown) => {
        if (hasReason(error, 'no-election-leader')) return { kv: undefined };
        throw error;
      }),
    );
    if (kv === undefined) io.err(`nobody leads ${name}`);
    else say(kv.key, kv.value);
    return kv === undefined ? EXIT.refused : OK;
  }
  const value = readBytes(text, form);
  const wish = { name: election, value, what: `the lead of ${name}`, why: `somebody else leads ${name}` };
  return holding(wish, options, context, ({ lease, key }) => {
    say(key, value, ', until Ctrl-C');
    return untilEnd(wish.what, lease, io);
  });
}

/** How long after `--timeout` the first key in line is asked for. Milliseconds. */
const STRAY_MS = 1_000;

interface Wanted {
  readonly name: Uint8Array;
  readonly value: Uint8Array;
  /** Said when it is lost, and at Ctrl-C, which may come before any store has answered. */
  readonly what: string;
  /** Said if the time is over while somebody is ahead. */
  readonly why: string;
}

/** Waits for the lock, and does something with it. Ctrl-C waits until others may go on. */
async function holding(
  { name, value, what, why }: Wanted,
  options: HoldOptions,
  { io, place }: StoreContext,
  run: (acquired: Acquired) => Promise<number>,
): Promise<number> {
  const { signal } = io;
  const ttl = options.ttl === undefined ? TTL : parseSeconds(options.ttl, '--ttl', HELD_TTL_MAX);
  const limits = options.timeout === undefined ? { signal } : { signal, timeoutMs: place.timeoutMs };
  const takenError = new ClientError('ABORTED', why, 'none');
  const taken = (): ClientError => takenError;
  const done = io.undoing?.();
  try {
    return await withStore(place, async (client) => {
      const acquired = await acquire(client, { name, value, ttl, taken }, limits).catch(async (error: unknown) => {
        // Not exit code 0: what follows in a script counts on being alone.
        if (signal.aborted) throw new PartialError(`interrupted while it waited for ${what}`, EXIT.interrupted);
        throw (error === takenError ? await strayError(client, name, what) : undefined) ?? error;
      });
      return run(acquired).finally(() => acquired.lease.release());
    });
  } finally {
    done?.();
  }
}

/** Undefined if the first key in line has a lease, or cannot be read soon. */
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

/** Resolves at Ctrl-C. Rejects if the lease ends before. */
function untilEnd(what: string, { lost }: HeldLease, { signal }: Io): Promise<number> {
  return new Promise((resolve, reject) => {
    const end = (): void => {
      if (signal.aborted) resolve(OK);
      else if (lost.aborted) reject(new LostError(lostText(what, { lost })));
    };
    end();
    for (const each of [signal, lost]) each.addEventListener('abort', end);
  });
}

export async function grantLease(ttl: string, id: string | undefined, context: StoreContext): Promise<number> {
  const TTL = BigInt(parseSeconds(ttl, 'SECONDS', TTL_MAX));
  const ID = id === undefined ? 0n : readLease(id);
  const lease = await changeStore(context, (client) => client.call(LeaseService.leaseGrant, { TTL, ID }));
  const granted = leaseText(lease.ID);
  // Alone, for scripts that use it.
  context.io.out(context.json ? JSON.stringify({ lease: granted, ttl: Number(lease.TTL) }) : granted);
  return OK;
}

export async function revokeLease(given: string, context: StoreContext): Promise<number> {
  const { io, json } = context;
  const ID = readLease(given);
  await changeStore(context, (client) => client.call(LeaseService.leaseRevoke, { ID }));
  const lease = leaseText(ID);
  io.out(json ? JSON.stringify({ lease, revoked: true }) : `lease ${lease} is ended, and its keys are deleted`);
  return OK;
}

export async function renewLease(given: string, context: StoreContext): Promise<number> {
  const id = readLease(given);
  const [ttl = 0] = await changeStore(context, (client) => renewLeases(client, [id], context.place.timeoutMs));
  if (ttl === 0) return noLease(id, context);
  const lease = leaseText(id);
  context.io.out(context.json ? JSON.stringify({ lease, ttl }) : `${lease} lives for ${ttl} seconds again`);
  return OK;
}

/** One lease with its keys, or all of them. */
export async function showLeases(given: string | undefined, context: StoreContext): Promise<number> {
  const { io, json, place } = context;
  return withStore(place, async (client) => {
    const repeatable = { repeatable: true };
    const ids =
      given === undefined
        ? (await client.call(LeaseService.leaseLeases, {}, repeatable)).leases.map(({ ID }) => ID)
        : [readLease(given)];
    for (const ID of ids) {
      const { TTL, grantedTTL, keys } = await client.call(
        LeaseService.leaseTimeToLive,
        { ID, keys: given !== undefined },
        repeatable,
      );
      if (TTL < 0n && given !== undefined) return noLease(ID, context);
      if (TTL < 0n) continue;
      const [left, ttl] = [Number(TTL), Number(grantedTTL)];
      if (json) {
        const named = given === undefined ? {} : { keys: keys.map((key) => showBytes(key)) };
        io.out(JSON.stringify({ lease: leaseText(ID), left, ttl, ...named }));
      } else {
        io.out(`${leaseText(ID)}\t${left} of ${ttl} seconds left`);
        for (const key of keys) io.out(`\t${showKey(key)}`);
      }
    }
    return OK;
  });
}

function noLease(id: bigint, { io }: StoreContext): number {
  io.err(`there is no lease ${leaseText(id)}: it has ended, or never was`);
  return EXIT.refused;
}
