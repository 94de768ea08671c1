/**
 * `synodctl kv`: reads and writes the keys of a store, for people without etcdctl. Further subcommands are in
 * `kv-*.ts`.
 */
import { hasReason } from '#shared/base/errors.ts';
import { ClientError } from '#shared/client/index.ts';
import { Event_EventType as Type } from '#shared/wire/gen-store/etcd/kv.ts';
import type { Event, KeyValue } from '#shared/wire/gen-store/etcd/kv.ts';
import {
  AlarmRequest_AlarmAction,
  AlarmType,
  alarmTypeToJSON,
  DeleteRangeRequest,
  KVService,
  MaintenanceService,
  PutRequest,
  RangeRequest,
} from '#shared/wire/gen-store/etcd/rpc.ts';
import type { AlarmMember, RequestOp, ResponseOp } from '#shared/wire/gen-store/etcd/rpc.ts';
import { OK } from '../context.ts';
import { EXIT } from '../exit.ts';
import { changeBy } from '../one-change.ts';
import { UsageError } from '#shared/base/usage.ts';
import { withStore } from '#shared/client/store/client.ts';
import { readPages, spanOf } from '#shared/client/store/keys.ts';
import { changeStore } from '../store/place.ts';
import type { StoreContext } from '../store/place.ts';
import { readLease } from '#shared/ops/values.ts';
import {
  formOf,
  givenValue,
  jsonKey,
  jsonKeyValue,
  printValue,
  readKey,
  showBytes,
  showKey,
  requireKey,
  FORM_FLAGS,
} from '../store/shown.ts';
import type { Form } from '../store/shown.ts';
import { readCondition, readOperation } from '../store/transaction.ts';
import { follow } from '#shared/client/store/watching.ts';
import { changesCommand, usageCommand } from './kv-changes.ts';
import { diffCommand, keyHistoryCommand } from './kv-history.ts';
import { electCommand, leaseCommands, lockCommand } from './kv-lock.ts';
import { undoCommand } from './kv-undo.ts';
import { storeCommand, group } from '../declare.ts';
import { syntax } from '../flags.ts';
import { wholeNumber } from '../parse.ts';

const get = storeCommand({
  name: 'get',
  summary: 'Print the value of a key.',
  details: 'A final newline is added to text that has none. Exit code 1 if the key does not exist.',
  examples: [
    'synodctl kv get greeting',
    'synodctl kv get config/ --prefix',
    'synodctl kv get certificate > server.crt',
  ],
  takes: syntax(FORM_FLAGS)
    .argument('<key>')
    .option('--prefix', 'print all keys with this prefix, one per line: key, tab, value')
    .option('--rev <revision>', 'read at this revision', wholeNumber('--rev', 1))
    .option('--limit <n>', 'maximum number of keys', wholeNumber('--limit', 1))
    .option('--keys-only', 'leave out the values')
    .option(
      '--local',
      "read one learner's possibly stale data; only a login, and the first read after the learner's start, need a quorum",
    ),
  async run([given], options, context) {
    const { io, print } = context;
    const form = formOf(options);
    const { prefix: isPrefix = false, keysOnly = false, local = false } = options;
    const limit = options.limit ?? Infinity;
    const revision = BigInt(options.rev ?? 0);
    const span = spanOf(isPrefix ? readKey(given) : requireKey(given), isPrefix);
    let found = 0;
    await withStore(context.place, async (client) => {
      for await (const { kvs } of readPages(client, span, { revision, limit, keysOnly, local })) {
        found += kvs.length;
        for (const kv of kvs)
          if (keysOnly) print(jsonKey(kv.key), () => showKey(kv.key));
          else if (isPrefix || context.json) print(jsonKeyValue(kv, form), () => line(kv, form));
          else printValue(kv.value, form, io);
      }
    });
    if (found > 0 || isPrefix) return OK;
    io.err(`there is no key ${showKey(span.key)}${options.rev === undefined ? '' : ` at revision ${options.rev}`}`);
    return EXIT.refused;
  },
});

const put = storeCommand({
  name: 'put',
  summary: 'Set a key.',
  details: 'Without a value, all bytes of standard input are the value.',
  examples: ['synodctl kv put greeting hello', 'synodctl kv put certificate --file server.crt'],
  takes: syntax(FORM_FLAGS)
    .argument('<key>')
    .argument('[value]')
    .option('-f, --file <path>', 'read the value from this file; - is standard input')
    .option('--lease <id>', 'delete the key when this lease ends', readLease),
  async run([given, text], options, context) {
    const { io, print } = context;
    const key = requireKey(given);
    const lease = options.lease ?? 0n;
    const value = await givenValue(text, options, io);
    const request = PutRequest.fromPartial({ key, value, lease });
    const { header } = await changeStore(context, (client) => client.call(KVService.put, request));
    const revision = Number(header?.revision ?? 0n);
    print({ ...jsonKey(key), revision }, () => `${showKey(key)} is set at revision ${revision}`);
    return OK;
  },
});

const del = storeCommand({
  name: 'del',
  summary: 'Delete a key, or all keys with a prefix.',
  examples: ['synodctl kv del greeting', 'synodctl kv del config/ --prefix'],
  takes: syntax()
    .argument('[key]')
    .option('--prefix', 'delete all keys with this prefix')
    .option('--all', 'delete all keys of the store'),
  async run([given = ''], options, context) {
    const { print } = context;
    const { prefix: isPrefix = false, all = false } = options;
    if (all && given !== '') throw new UsageError('a KEY or --all, not both');
    const key = readKey(given);
    // Do not take an empty prefix to mean all keys: it may come from an unset shell variable, also after `base64:`.
    if (!all && key.length === 0)
      throw new UsageError('a KEY is needed, and it is empty; to delete all keys: synodctl kv del --all');
    const request = DeleteRangeRequest.fromPartial(spanOf(key, all || isPrefix));
    const { deleted, header } = await changeStore(context, (client) => client.call(KVService.deleteRange, request));
    const revision = Number(header?.revision ?? 0n);
    print({ deleted: Number(deleted), revision }, () => deletedText(deleted));
    return OK;
  },
});

const alarms = storeCommand({
  name: 'alarm',
  summary: 'Show whether a store is full and refuses puts, or clear that alarm.',
  details: 'Exit code 1 while there is an alarm.',
  examples: ['synodctl kv alarm', 'synodctl kv alarm --off'],
  takes: syntax().option('--off', 'clear the alarm, after you have freed space'),
  async run(_args, { off = false }, { io, print, place }) {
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
          // This call only reads, so its failure had no effect, although the same method can also change alarms.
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
    print({ alarms: names }, () => {
      if (on.length === 0) return off ? 'no alarm is on any more' : 'there is no alarm';
      return names.map(({ member, alarm }) => `${alarm}, raised by member ${member}`);
    });
    return on.length === 0 ? OK : EXIT.refused;
  },
});

const compact = storeCommand({
  name: 'compact',
  summary: 'Discard the history before a revision, to free space.',
  examples: ['synodctl kv compact 100000', 'synodctl kv compact --keep 1000'],
  takes: syntax()
    .argument('[revision]', 'the first revision that stays readable', wholeNumber('REVISION', 1))
    .option('--keep <n>', 'instead of a revision: keep the latest n revisions readable', wholeNumber('--keep', 1)),
  async run([fixed], { keep }, context) {
    const { io, print, place } = context;
    if ((fixed === undefined) === (keep === undefined))
      throw new UsageError('give the first REVISION that stays readable, or --keep N for the latest N revisions');
    const revision = await withStore(place, async (client) => {
      const look = RangeRequest.fromPartial({ key: Uint8Array.of(0), countOnly: true });
      const now = async (): Promise<number> =>
        Number((await client.call(KVService.range, look, { repeatable: true })).header?.revision ?? 0n);
      const first = fixed ?? (await now()) - (keep ?? 0) + 1;
      if (first < 1) return undefined;
      try {
        await changeBy(io, client, () => client.call(KVService.compact, { revision: BigInt(first), physical: false }));
      } catch (error) {
        // With `--keep`, it is no error that the store is already compacted that far, as after an earlier run on an
        // idle store.
        if (hasReason(error, 'compacted') && fixed === undefined) return undefined;
        throw error;
      }
      return first;
    });
    print({ compacted: revision ?? null }, () =>
      revision === undefined
        ? 'there are no more revisions than that'
        : `what was replaced before revision ${revision} cannot be read any more`,
    );
    return OK;
  },
});

const txn = storeCommand({
  name: 'txn',
  summary: 'Run several operations atomically, depending on conditions.',
  details: 'Exit code 1 if a condition does not hold.',
  examples: [
    "synodctl kv txn --if 'absent greeting' --then 'put greeting hello' --else 'get greeting'",
    "synodctl kv txn --if 'value a = 1' --then 'put a 2' 'del b'",
  ],
  takes: syntax(FORM_FLAGS)
    .option(
      '--if <condition...>',
      "'exists KEY', 'absent KEY', or 'value|revision|created|version|lease KEY =|!=|<|> WHAT'",
    )
    .option(
      '--then <operation...>',
      "run if all conditions hold: 'put KEY VALUE', 'get KEY', 'del KEY' or 'get --prefix KEY'",
    )
    .option('--else <operation...>', 'run if a condition does not hold'),
  async run(_args, options, context) {
    const { io, print } = context;
    const form = formOf(options);
    const operations = (given: readonly string[] = [], flag: string): RequestOp[] =>
      given.map((each) => readOperation(each, form, flag));
    const request = {
      compare: (options.if ?? []).map((each) => readCondition(each, form)),
      success: operations(options.then, '--then'),
      failure: operations(options.else, '--else'),
    };
    if (request.success.length + request.failure.length === 0)
      throw new UsageError('give at least one --then or --else');
    const { succeeded, responses, header } = await changeStore(context, (client) =>
      client.call(KVService.txn, request),
    );
    const revision = Number(header?.revision ?? 0n);
    print({ succeeded, revision, results: responses.map((each) => jsonResult(each, form)) }, () =>
      responses.flatMap((response) => resultLines(response, form)),
    );
    if (!succeeded && !context.json) io.err('the conditions (--if) do not hold');
    return succeeded ? OK : EXIT.refused;
  },
});

const watch = storeCommand({
  name: 'watch',
  summary: 'Print the changes of a key as they happen, until Ctrl-C.',
  examples: ['synodctl kv watch config/ --prefix'],
  takes: syntax(FORM_FLAGS)
    .argument('<key>')
    .option('--prefix', 'watch all keys with this prefix')
    .option('--rev <revision>', 'begin with the past changes from this revision on', wholeNumber('--rev', 1))
    .option('--limit <n>', 'stop after this many changes', wholeNumber('--limit', 1)),
  async run([given], options, context) {
    const { io, place } = context;
    const form = formOf(options);
    const isPrefix = options.prefix ?? false;
    const span = spanOf(isPrefix ? readKey(given) : requireKey(given), isPrefix);
    const limit = options.limit ?? Infinity;
    const from = BigInt(options.rev ?? 0);
    let printed = 0;
    return withStore(place, async (client) => {
      try {
        for await (const event of follow(client, span, { from, signal: io.signal, lostMsMax: place.timeoutMs })) {
          printEvent(event, form, context);
          if (++printed >= limit) break;
        }
      } catch (error) {
        if (!io.signal.aborted) throw error;
      }
      return OK;
    });
  },
});

export const kvCommands = group('kv', 'Use keys, leases, locks and elections in a store, or in an etcd.', [
  get,
  put,
  del,
  txn,
  watch,
  keyHistoryCommand,
  diffCommand,
  changesCommand,
  usageCommand,
  undoCommand,
  compact,
  alarms,
  lockCommand,
  electCommand,
  leaseCommands,
]);

function printEvent({ type, kv }: Event, form: Form, { print }: StoreContext): void {
  if (kv === undefined) return;
  const revision = Number(kv.modRevision);
  if (type === Type.DELETE) print({ type: 'del', ...jsonKey(kv.key), revision }, () => `del\t${showKey(kv.key)}`);
  else print({ type: 'put', ...jsonKeyValue(kv, form) }, () => `put\t${line(kv, form)}`);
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
