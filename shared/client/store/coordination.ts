/** The public leases, locks and elections, built on `HeldLease` and the lock queue. */
import type { KeyValue as WireKeyValue } from '#shared/wire/gen-store/etcd/kv.ts';
import { CALL, CALLBACK, DURATION, SIGNAL, encodeArgument, checkArgument, checkOptions } from '../arguments.ts';
import type { Kinds } from '../arguments.ts';
import { ClientError } from '../errors.ts';
import { linkedTo, createStream } from '../streams.ts';
import type { CallOptions } from '../types.ts';
import type { StoreClient } from './client.ts';
import { HeldLease } from './held.ts';
import { firstOf, lineOf, acquire } from './lock-queue.ts';
import type { Acquired } from './lock-queue.ts';
import { encodeKey, toKeyValue, textOf } from './requests.ts';
import { read } from './store.ts';
import type { Election, ElectionOptions, Held, Leader, Lease, LeaseOptions, Lock } from './types.ts';
import { nextChange } from './watching.ts';

const ELECTION: Kinds<ElectionOptions> = { ttlMs: DURATION };
const HOLD: Kinds<LeaseOptions> = { ...CALL, ...ELECTION };
const TTL_MS = 10_000;

export async function takeLease(client: StoreClient, options: LeaseOptions): Promise<Lease> {
  checkOptions('lease', options, HOLD);
  const lease = await HeldLease.take(client, ttlSeconds(options), options);
  return {
    id: lease.id.toString(16).padStart(16, '0'),
    get signal() {
      return lease.lost;
    },
    release: releaser(lease, 'release'),
    [Symbol.asyncDispose]: () => lease.release(),
  };
}

export async function takeLock(client: StoreClient, given: string | Uint8Array, options: LeaseOptions): Promise<Lock> {
  checkOptions('lock', options, HOLD);
  const name = encodeKey(given, 'name');
  const taken = takenError(`holds the lock ${JSON.stringify(textOf(name))}`, options);
  const acquired = await acquire(client, { name, value: new Uint8Array(0), ttl: ttlSeconds(options), taken }, options);
  return Object.assign(toHeld(acquired), { release: releaser(acquired.lease, 'release') });
}

export function createElection(client: StoreClient, given: string | Uint8Array, settings: ElectionOptions): Election {
  checkOptions('election', settings, ELECTION);
  const name = encodeKey(given, 'name');
  const election: Election = {
    async run(value, job, options = {}) {
      checkArgument('the job of run', job, CALLBACK);
      checkOptions('run', options, { signal: SIGNAL });
      const { signal } = options;
      while (signal?.aborted !== true) {
        const lead = await election.campaign(value, options).catch((error: unknown) => {
          if (signal?.aborted !== true) throw error;
        });
        if (lead === undefined || (await runWhileHeld(lead, job, signal))) return;
      }
    },
    async campaign(value, options = {}) {
      checkOptions('campaign', options, CALL);
      const taken = takenError(`leads ${JSON.stringify(textOf(name))}`, options);
      const acquired = await acquire(
        client,
        { name, value: encodeArgument(value), ttl: ttlSeconds(settings), taken },
        options,
      );
      return Object.assign(toHeld(acquired), { resign: releaser(acquired.lease, 'resign') });
    },
    async leader(options = {}) {
      checkOptions('leader', options, CALL);
      return toLeader((await read(client, firstOf(name), options)).kvs[0]);
    },
    observe(options = {}) {
      checkOptions('observe', options, CALL);
      return createStream([options.signal], async function* (signal) {
        let yielded: string | undefined;
        for (let limit = options; ; limit = { timeoutMs: Infinity }) {
          const { kvs, header } = await read(client, firstOf(name), { ...limit, signal });
          const leader = toLeader(kvs[0]);
          const now = `${String(leader?.modRevision)} ${String(leader?.key)}`;
          if (now !== yielded) yield leader;
          yielded = now;
          await nextChange(client, lineOf(name), header?.revision ?? 0n, signal);
        }
      });
    },
  };
  return election;
}

/**
 * Runs the job, and resolves with true if it finished while still leading. The leadership is released only after the
 * job ends, so that two jobs never overlap.
 */
async function runWhileHeld(
  lead: Held,
  job: (lead: Held) => unknown,
  signal: AbortSignal | undefined,
): Promise<boolean> {
  const over = linkedTo(lead.signal, signal);
  const held: Held = {
    ...lead,
    // Read the leadership's own signal first: its getter detects a lease that expired while this process was paused.
    get signal() {
      return lead.signal.aborted ? lead.signal : over.signal;
    },
  };
  try {
    await job(held);
    return !held.signal.aborted;
  } catch (error) {
    if (!held.signal.aborted) throw error;
    return false;
  } finally {
    over.abort();
    await lead[Symbol.asyncDispose]();
  }
}

function toHeld({ lease, key, token }: Acquired): Held {
  return {
    token,
    held: { key, createRevision: token },
    get signal() {
      return lease.lost;
    },
    [Symbol.asyncDispose]: () => lease.release(),
  };
}

function releaser(lease: HeldLease, call: string): (options?: CallOptions) => Promise<void> {
  return async (options = {}) => {
    checkOptions(call, options, CALL);
    await lease.release(options);
  };
}

function toLeader(first: WireKeyValue | undefined): Leader | undefined {
  return first && { ...toKeyValue(first), token: Number(first.createRevision) };
}

function ttlSeconds({ ttlMs = TTL_MS }: ElectionOptions): number {
  return Math.ceil(ttlMs / 1_000);
}

function takenError(what: string, { timeoutMs }: CallOptions): () => ClientError {
  const message = `somebody else ${what}, and did not give way within ${String(timeoutMs)} ms (timeoutMs)`;
  return () => new ClientError('DEADLINE_EXCEEDED', message, 'none');
}
