/** `synodctl kv get`, `put`, `del`, `txn`, `watch`, `compact` and `alarm`: the keys of a store, for people without etcdctl. */
import { hasReason } from '../../../shared/base/errors.ts';
import { ClientError } from '../../../shared/client/index.ts';
import { Event_EventType as Type } from '../../../shared/wire/gen-store/etcd/kv.ts';
import type { Event, KeyValue } from '../../../shared/wire/gen-store/etcd/kv.ts';
import {
  AlarmRequest_AlarmAction,
  AlarmType,
  alarmTypeToJSON,
  DeleteRangeRequest,
  KVService,
  MaintenanceService,
  PutRequest,
  RangeRequest,
} from '../../../shared/wire/gen-store/etcd/rpc.ts';
import type { AlarmMember, RequestOp, ResponseOp } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import { OK, parseNumber } from '../context.ts';
import { EXIT } from '../exit.ts';
import { changeBy } from '../one-change.ts';
import { UsageError } from '../../../shared/ops/usage.ts';
import { withStore } from '../../../shared/client/store/client.ts';
import { readPages, spanOf } from '../../../shared/client/store/keys.ts';
import { changeStore } from '../store/place.ts';
import type { StoreContext } from '../store/place.ts';
import { readLease } from '../../../shared/ops/values.ts';
import { formOf, givenValue, jsonKey, jsonKeyValue, printValue, readKey, showBytes, showKey } from '../store/shown.ts';
import type { Form, FormOptions } from '../store/shown.ts';
import { readCondition, readOperation } from '../store/transaction.ts';
import { follow } from '../../../shared/client/store/watching.ts';

export interface KeysOptions extends FormOptions {
  readonly prefix?: boolean;
  readonly all?: boolean;
  readonly rev?: string;
  readonly limit?: string;
  readonly keysOnly?: boolean;
  readonly local?: boolean;
}

export interface PutOptions extends FormOptions {
  readonly file?: string;
  readonly lease?: string;
}

export interface CompactOptions {
  readonly keep?: string;
}

export interface AlarmOptions {
  readonly off?: boolean;
}

export interface TxnOptions extends FormOptions {
  readonly if?: readonly string[];
  readonly then?: readonly string[];
  readonly else?: readonly string[];
}

export async function getKeys(given: string, options: KeysOptions, context: StoreContext): Promise<number> {
  const { io, json } = context;
  const form = formOf(options);
  const { prefix: isPrefix = false, keysOnly = false, local = false } = options;
  const limit = options.limit === undefined ? Infinity : parseNumber(options.limit, '--limit', 1);
  const revision = revisionOf(options.rev);
  const span = spanOf(isPrefix ? readKey(given) : requireKey(given), isPrefix);
  let found = 0;
  await withStore(context.place, async (client) => {
    for await (const { kvs } of readPages(client, span, { revision, limit, keysOnly, local })) {
      found += kvs.length;
      for (const kv of kvs)
        if (json) io.out(JSON.stringify(keysOnly ? jsonKey(kv.key) : jsonKeyValue(kv, form)));
        else if (keysOnly) io.out(showKey(kv.key));
        else if (isPrefix) io.out(`${showKey(kv.key)}\t${showBytes(kv.value, form)}`);
        else printValue(kv.value, form, io);
    }
  });
  if (found > 0 || isPrefix) return OK;
  io.err(`there is no key ${showKey(span.key)}${options.rev === undefined ? '' : ` at revision ${options.rev}`}`);
  return EXIT.refused;
}

export async function putKey(
  given: string,
  text: string | undefined,
  options: PutOptions,
  context: StoreContext,
): Promise<number> {
  const { io, json } = context;
  const key = requireKey(given);
  const lease = options.lease === undefined ? 0n : readLease(options.lease);
  const value = await givenValue(text, options, io);
  const request = PutRequest.fromPartial({ key, value, lease });
  const { header } = await changeStore(context, (client) => client.call(KVService.put, request));
  const revision = Number(header?.revision ?? 0n);
  io.out(json ? JSON.stringify({ ...jsonKey(key), revision }) : `${showKey(key)} is set at revision ${revision}`);
  return OK;
}

export async function deleteKeys(given: string, options: KeysOptions, context: StoreContext): Promise<number> {
  const { io, json } = context;
  const { prefix: isPrefix = false, all = false } = options;
  if (all && given !== '') throw new UsageError('a KEY or --all, not both');
  const key = readKey(given);
  // An empty prefix may be a variable of the shell that is not set, also after `base64:`.
  if (!all && key.length === 0)
    throw new UsageError('a KEY is needed, and it is empty; to delete all keys: synodctl kv del --all');
  const request = DeleteRangeRequest.fromPartial(spanOf(key, all || isPrefix));
  const { deleted, header } = await changeStore(context, (client) => client.call(KVService.deleteRange, request));
  const revision = Number(header?.revision ?? 0n);
  io.out(json ? JSON.stringify({ deleted: Number(deleted), revision }) : deletedText(deleted));
  return OK;
}

/** Exit code 1 while there is an alarm. */
export async function alarms({ off = false }: AlarmOptions, { io, json, place }: StoreContext): Promise<number> {
  const on = await withStore(place, async (client) => {
    const ask = async (action: AlarmRequest_AlarmAction, alarm: AlarmMember): Promise<AlarmMember[]> =>
      (
        await client.call(
          MaintenanceService.alarm,
          { action, ...alarm },
          { repeatable: action === AlarmRequest_AlarmAction.GET },
        )
      ).alarms;
    const present = await ask(AlarmRequest_AlarmAction.GET, { memberID: 0n, alarm: AlarmType.NONE }).catch(
      (error: unknown) => {
        // The same method also changes alarms, but this call only reads.
        throw error instanceof ClientError ? error.withOutcome('none') : error;
      },
    );
    if (!off) return present;
    await changeBy(io, client, async () => {
      for (const [done, alarm] of present.entries())
        await ask(AlarmRequest_AlarmAction.DEACTIVATE, alarm).catch((error: unknown) => {
          throw done > 0 && error instanceof ClientError ? error.withOutcome('unknown') : error;
        });
    });
    return [];
  });
  const names = on.map(({ memberID, alarm }) => ({ member: memberID.toString(16), alarm: alarmTypeToJSON(alarm) }));
  if (json) io.out(JSON.stringify({ alarms: names }));
  else if (on.length === 0) io.out(off ? 'no alarm is on any more' : 'there is no alarm');
  for (const { member, alarm } of json ? [] : names) io.out(`${alarm}, raised by member ${member}`);
  return on.length === 0 ? OK : EXIT.refused;
}

export async function compactStore(
  given: string | undefined,
  { keep }: CompactOptions,
  context: StoreContext,
): Promise<number> {
  const { io, json, place } = context;
  if ((given === undefined) === (keep === undefined))
    throw new UsageError('give the first REVISION that stays readable, or --keep N for the latest N revisions');
  const revision = await withStore(place, async (client) => {
    const fixed = given === undefined ? undefined : parseNumber(given, 'REVISION', 1);
    const kept = keep === undefined ? 0 : parseNumber(keep, '--keep', 1);
    const look = RangeRequest.fromPartial({ key: Uint8Array.of(0), countOnly: true });
    const now = async (): Promise<number> =>
      Number((await client.call(KVService.range, look, { repeatable: true })).header?.revision ?? 0n);
    const first = fixed ?? (await now()) - kept + 1;
    if (first < 1) return undefined;
    try {
      await changeBy(io, client, () => client.call(KVService.compact, { revision: BigInt(first), physical: false }));
    } catch (error) {
      // No more than those are left, as after the last run on an idle store.
      if (hasReason(error, 'compacted') && fixed === undefined) return undefined;
      throw error;
    }
    return first;
  });
  if (json) io.out(JSON.stringify({ compacted: revision ?? null }));
  else
    io.out(
      revision === undefined
        ? 'there are no more revisions than that'
        : `what was replaced before revision ${revision} cannot be read any more`,
    );
  return OK;
}

export async function transact(options: TxnOptions, context: StoreContext): Promise<number> {
  const { io, json } = context;
  const form = formOf(options);
  const operations = (given: readonly string[] = [], flag: string): RequestOp[] =>
    given.map((each) => readOperation(each, form, flag));
  const request = {
    compare: (options.if ?? []).map((each) => readCondition(each, form)),
    success: operations(options.then, '--then'),
    failure: operations(options.else, '--else'),
  };
  if (request.success.length + request.failure.length === 0) throw new UsageError('give at least one --then or --else');
  const { succeeded, responses, header } = await changeStore(context, (client) => client.call(KVService.txn, request));
  const revision = Number(header?.revision ?? 0n);
  if (json) io.out(JSON.stringify({ succeeded, revision, results: responses.map((each) => jsonResult(each, form)) }));
  else {
    for (const response of responses) for (const line of resultLines(response, form)) io.out(line);
    if (!succeeded) io.err('the conditions (--if) do not hold');
  }
  return succeeded ? OK : EXIT.refused;
}

export async function watchKeys(given: string, options: KeysOptions, context: StoreContext): Promise<number> {
  const { io, place } = context;
  const form = formOf(options);
  const isPrefix = options.prefix ?? false;
  const span = spanOf(isPrefix ? readKey(given) : requireKey(given), isPrefix);
  const limit = options.limit === undefined ? Infinity : parseNumber(options.limit, '--limit', 1);
  const from = revisionOf(options.rev);
  let told = 0;
  return withStore(place, async (client) => {
    try {
      for await (const event of follow(client, span, { from, signal: io.signal, lostMsMax: place.timeoutMs })) {
        printEvent(event, form, context);
        if (++told >= limit) break;
      }
    } catch (error) {
      if (!io.signal.aborted) throw error;
    }
    return OK;
  });
}

/** 0: the present one. Throws UsageError. */
export function revisionOf(given: string | undefined): bigint {
  return given === undefined ? 0n : BigInt(parseNumber(given, '--rev', 1));
}

/** Throws UsageError. */
export function requireKey(given: string): Uint8Array {
  const key = readKey(given);
  if (key.length === 0) throw new UsageError('the KEY is empty');
  return key;
}

function printEvent({ type, kv }: Event, form: Form, { io, json }: StoreContext): void {
  if (kv === undefined) return;
  const revision = Number(kv.modRevision);
  if (type === Type.DELETE)
    io.out(json ? JSON.stringify({ type: 'del', ...jsonKey(kv.key), revision }) : `del\t${showKey(kv.key)}`);
  else io.out(json ? JSON.stringify({ type: 'put', ...jsonKeyValue(kv, form) }) : `put\t${line(kv, form)}`);
}

function line({ key, value }: KeyValue, form: Form): string {
  return `${showKey(key)}\t${showBytes(value, form)}`;
}

function deletedText(deleted: bigint): string {
  return `${deleted} ${deleted === 1n ? 'key' : 'keys'} deleted`;
}

function resultLines({ response }: ResponseOp, form: Form): string[] {
  if (response?.$case === 'responseRange') return response.value.kvs.map((kv) => line(kv, form));
  return response?.$case === 'responseDeleteRange' ? [deletedText(response.value.deleted)] : [];
}

function jsonResult({ response }: ResponseOp, form: Form): object {
  if (response?.$case === 'responseRange') return { keys: response.value.kvs.map((kv) => jsonKeyValue(kv, form)) };
  return response?.$case === 'responseDeleteRange' ? { deleted: Number(response.value.deleted) } : {};
}
