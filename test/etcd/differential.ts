/** Does the same to two stores, step by step, and finds the first answer in which they differ. */
import { isDeepStrictEqual } from 'node:util';
import type { RangeRequest, TxnRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { Workload } from '../support/etcd-workload.ts';
import type { Step } from '../support/etcd-workload.ts';
import type { Peer } from '../support/etcd-peer.ts';

/** What is compared of a peer. */
export type Side = Pick<Peer, 'do' | 'watched'>;

export interface Difference {
  /** Its number, from 0. */
  readonly step: number;
  readonly did: unknown;
  /** What each side answered. */
  readonly answers: readonly [unknown, unknown];
}

/** How long both sides may take until their watches have had the same. Milliseconds. */
const WATCH_MS = 20_000;

/**
 * etcd looks after watches that are behind every 100 ms. It says nothing when a watch without events has caught up, and a compaction before that
 * would end it.
 */
const BEHIND_MS = 400;

/** Undefined if all answers and all watches are equal. Both stores must be empty at first. */
export async function compare(
  peers: readonly [Side, Side],
  seed: number,
  steps: number,
): Promise<Difference | undefined> {
  const workload = new Workload(seed);
  let did: Step | undefined;
  /** A watch began in the past since the last pause. */
  let isBehind = false;
  for (let step = 0; step < steps; step++) {
    did = workload.next();
    // What is compacted or cancelled before a watch has read it is lost to that one, and the two need not be equally fast.
    const mayLose = did.kind === 'cancel' || (did.kind === 'call' && did.name === 'compact');
    if (mayLose && isBehind) await new Promise((resolve) => setTimeout(resolve, BEHIND_MS));
    isBehind = !mayLose && (isBehind || (did.kind === 'watch' && did.request.startRevision > 0n));
    const before = mayLose ? await watchedSame(peers) : undefined;
    if (before !== undefined) return { step, did, answers: before };
    const current = did;
    const [first, second] = await Promise.all(peers.map(async (peer) => known(await peer.do(current))));
    if (did.kind === 'call') for (const answer of [first, second]) dropLeasesOfKeysOnly(did.request, answer);
    if (!isDeepStrictEqual(first, second)) return { step, did, answers: [first, second] };
    workload.revision = revisionIn(first) ?? workload.revision;
  }
  const answers = await watchedSame(peers);
  return answers === undefined ? undefined : { step: steps, did: 'watches', answers };
}

/** Waits until all watches of both have had the same; else returns what they have had. */
async function watchedSame(peers: readonly [Side, Side]): Promise<readonly [unknown, unknown] | undefined> {
  for (const end = performance.now() + WATCH_MS; ;) {
    const [first, second] = peers.map(({ watched }) => watched);
    if (isDeepStrictEqual(first, second)) return undefined;
    if (performance.now() > end) {
      const differ = [...(first ?? [])].find(([id, had]) => !isDeepStrictEqual(had, second?.get(id)));
      const id = differ?.[0] ?? '';
      return [
        { id, had: first?.get(id) },
        { id, had: second?.get(id) },
      ];
    }
    await new Promise((resolve) => setTimeout(resolve, 5));
  }
}

/** Without what time and order of maps decide. */
function known(answer: unknown): unknown {
  if (typeof answer !== 'object' || answer === null || !('grantedTTL' in answer)) return answer;
  const { TTL, keys, ...rest } = answer as unknown as { readonly TTL: string; readonly keys: readonly string[] };
  return { ...rest, isAlive: Number(TTL) >= 0, keys: [...keys].sort() };
}

interface Lists {
  readonly kvs?: readonly { lease?: string }[];
  readonly succeeded?: boolean;
  readonly responses?: readonly { readonly response?: { readonly value: unknown } }[];
}

/** etcd 3.7 leaves the lease out of a keys-only list. Synod keeps it, as etcd 3.6 does, whose version it reports. */
function dropLeasesOfKeysOnly(request: Partial<RangeRequest & TxnRequest>, answer: unknown): void {
  const { kvs = [], succeeded, responses = [] } = answer as Lists;
  if (request.keysOnly === true) for (const kv of kvs) delete kv.lease;
  const operations = (succeeded === true ? request.success : request.failure) ?? [];
  for (const [at, { response }] of responses.entries())
    dropLeasesOfKeysOnly(operations[at]?.request?.value ?? {}, response?.value ?? {});
}

function revisionIn(answer: unknown): number | undefined {
  const answered = answer as { readonly header?: { readonly revision: string } } | undefined;
  const revision = Number(answered?.header?.revision ?? 0);
  return revision > 0 ? revision : undefined;
}
