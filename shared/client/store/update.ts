/** A read-modify-write of a JSON value, which starts again if another client has written the key in between. */
import { messageOf } from '#shared/base/errors.ts';
import { sleep } from '#shared/base/retry.ts';
import { decodeSoundText } from '#shared/base/text.ts';
import { realClock } from '#shared/process/clock.ts';
import type { KeyValue } from '#shared/wire/gen-store/etcd/kv.ts';
import { KVService, RangeRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { ClientError } from '../errors.ts';
import { requireJsonArgument } from '../machine/values.ts';
import { callBackoff } from '../retry.ts';
import type { CallOptions } from '../types.ts';
import type { StoreClient } from './client.ts';
import { toTxnRequest, textOf } from './requests.ts';

export async function update<Value, Next extends Value | undefined>(
  client: StoreClient,
  key: Uint8Array,
  change: (value: Value | undefined) => Next | Promise<Next>,
  options: CallOptions,
): Promise<Next> {
  const timeoutMs = options.timeoutMs ?? client.timeoutMs;
  const end = realClock.now() + timeoutMs;
  const left = (): CallOptions => ({ ...options, timeoutMs: Math.max(1, end - realClock.now()) });
  const backoff = callBackoff();
  for (let tries = 1; ; tries++) {
    const { kvs } = await client.ask(KVService.range, RangeRequest.fromPartial({ key }), { ...left(), effect: 'none' });
    const [stored] = kvs;
    const next = await change(stored && (parse(stored) as Value));
    requireJsonArgument(next, 'the value');
    const lease = stored === undefined || stored.lease === 0n ? undefined : stored.lease.toString(16);
    const write = next === undefined ? { delete: key } : { put: key, value: JSON.stringify(next), lease };
    const request = toTxnRequest({ if: [{ key, modRevision: Number(stored?.modRevision ?? 0n) }], then: [write] });
    if ((await client.ask(KVService.txn, request, { ...left(), effect: 'once' })).succeeded) return next;
    const waitMs = backoff.next();
    if (realClock.now() + waitMs >= end) {
      const message = `others wrote the key ${textOf(key)} first in all ${tries} tries within ${timeoutMs} ms (timeoutMs)`;
      throw new ClientError('ABORTED', message, 'none');
    }
    await sleep(realClock, waitMs, options.signal);
  }
}

function parse({ key, value }: KeyValue): unknown {
  try {
    return JSON.parse(decodeSoundText(value));
  } catch (error) {
    throw new ClientError('FAILED_PRECONDITION', `the key ${textOf(key)} holds no JSON: ${messageOf(error)}`, 'none');
  }
}
