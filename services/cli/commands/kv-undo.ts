/** `synodctl kv undo` shows how keys differ from an earlier state, and restores that state with ordinary writes. */
import type { Point } from '#shared/backup/route.ts';
import { messageOf } from '#shared/base/errors.ts';
import { withStore } from '#shared/client/store/client.ts';
import type { StoreClient } from '#shared/client/store/client.ts';
import { spanOf } from '#shared/client/store/keys.ts';
import type { Span } from '#shared/client/store/keys.ts';
import { countText } from '#shared/ops/text.ts';
import { UsageError } from '#shared/base/usage.ts';
import { leaseText } from '#shared/ops/values.ts';
import type { KeyValue } from '#shared/wire/gen-store/etcd/kv.ts';
import { KVService, RangeRequest, ResponseHeader } from '#shared/wire/gen-store/etcd/rpc.ts';
import { OK } from '../context.ts';
import { EXIT, exitCodeOf, PartialError } from '../exit.ts';
import { requireYes } from '../io.ts';
import { changeBy } from '../one-change.ts';
import type { StoreContext } from '../store/place.ts';
import { jsonKey, readKey, showKey } from '../store/shown.ts';

import { findRevisionAt, keysAt, listWrittenKeys } from '../undo/from-history.ts';
import { planSteps } from '../undo/plan.ts';
import type { Keys, Step } from '../undo/plan.ts';
import { Spool } from '../undo/spool.ts';
import { buildTransaction, write } from '../undo/writes.ts';
import type { WriteFailure } from '../undo/writes.ts';
import { storeCommand } from '../declare.ts';
import { UNDO_FLAGS } from '../undo/flags.ts';
import type { UndoFlags } from '../undo/flags.ts';

/** A point in a backup or in the store's own history, or a single revision to revert. */
type Source =
  { readonly where: string | undefined; readonly point: Exclude<Point, 'newest'> } | { readonly reverted: bigint };

type Counts = Record<Step['type'], number>;

interface Plan extends Counts {
  /** The revision of the store at which the keys were compared. */
  readonly revision: number;
}

const FAILURE_TEXTS: Readonly<Record<WriteFailure, string>> = {
  changed: 'it changed after it was shown',
  'lease-ended': 'its lease ended after it was shown',
  'too-large': 'it is too large for a write with a condition: use synodctl kv put',
};

export const undoCommand = storeCommand({
  name: 'undo',
  summary: 'Restore keys to an earlier state with ordinary writes, and delete keys that were created since.',
  details:
    'The command shows what would change, and asks for confirmation. A key that changes after it was shown is left alone, with exit code 1. Keys are written 100 at a time; if the command is interrupted, run it again.',
  examples: [
    'synodctl kv undo --revision 4712',
    'synodctl kv undo --prefix config/ --to 10m',
    'synodctl kv undo --prefix config/ --to 2027-01-05T09:30:00Z --from backups',
  ],
  takes: UNDO_FLAGS,
  async run(_args, options, context) {
    const { io, print, place } = context;
    const span = parseSpan(options);
    const source = parseSource(options);
    const spool = await Spool.open();
    return withStore(place, async (client) => {
      const look = RangeRequest.create({ key: span.key, countOnly: true });
      const header = async (): Promise<ResponseHeader> =>
        (await client.call(KVService.range, look, { repeatable: true })).header ?? ResponseHeader.create();
      const at = (revision: bigint): AsyncIterable<KeyValue> => keysAt(client, span, revision, io.signal);
      const show = async (past: Keys, reverted?: bigint): Promise<Plan> => {
        // Read the current revision only now, because replaying a backup may have taken minutes.
        const { revision } = await header();
        const after = reverted ?? revision;
        const rewritten = await listWrittenKeys(client, span, { after, until: revision }, io.signal);
        const steps = planSteps(client, { past, present: at(after), rewritten }, options.withoutLease === true);
        return { ...(await showSteps(steps, spool, context)), revision: Number(revision) };
      };
      const showFrom = async (): Promise<Plan> => {
        if ('reverted' in source) return show(at(source.reverted - 1n), source.reverted);
        const { where, point } = source;
        if (where === undefined)
          return show(
            at(BigInt('revision' in point ? point.revision : await findRevisionAt(client, point.time, io.signal))),
          );
        // Imported on demand, because LMDB is slow to load.
        const { withKeysOfBackup } = await import('../undo/from-backup.ts');
        return withKeysOfBackup({ where, point, span, storeId: (await header()).clusterId }, options, context, show);
      };
      const plan = await showFrom();
      print({ stage: 'planned', ...plan }, () => summarize(plan));
      if (writesIn(plan) === 0 || options.dryRun === true) return OK;
      if (options.yes !== true) await requireYes(io);
      return writeAll(client, spool, plan, options.revision !== undefined, context);
    }).finally(() => spool.close());
  },
});

function parseSource(options: UndoFlags): Source {
  const { to, revision, from: where } = options;
  if (where === undefined && (options.store ?? options.keyFile ?? options.scratch ?? options.otherStore) !== undefined)
    throw new UsageError(
      '--store, --other-store, --key-file and --scratch need --from; --endpoint names the store that is written',
    );
  if (revision !== undefined) {
    if ((to ?? where) !== undefined) throw new UsageError('--revision takes neither --to nor --from');
    return { reverted: BigInt(revision) };
  }
  if (to === undefined) throw new UsageError('give --to REVISION or TIME, or --revision to revert only that one');
  return { where, point: to };
}

function parseSpan({ prefix, revision, ...flags }: UndoFlags): Span {
  const all = flags.all ?? (revision !== undefined && prefix === undefined);
  if (all && prefix !== undefined) throw new UsageError('--prefix or --all, not both');
  const key = readKey(prefix ?? '');
  // Do not take an empty prefix to mean all keys: it may come from an unset shell variable.
  if (!all && key.length === 0) throw new UsageError('give a --prefix that is not empty, or --all for all keys');
  return spanOf(key, true);
}

/** Prints and counts the planned steps, and saves them in the spool, so that only what was shown is written later. */
async function showSteps(batches: AsyncIterable<Step[]>, spool: Spool, { io, print }: StoreContext): Promise<Counts> {
  const counts: Counts = { create: 0, change: 0, delete: 0, skip: 0, keep: 0 };
  for await (const steps of batches) {
    io.signal.throwIfAborted();
    for (const step of steps) {
      counts[step.type]++;
      print(jsonStep(step), () => stepLine(step));
    }
    await spool.add(buildTransaction(steps));
  }
  return counts;
}

function writesIn(counts: Counts): number {
  return counts.create + counts.change + counts.delete;
}

function stepLine({ type, key, past, present, hasLeaseEnded }: Step): string {
  const lease = (past ?? present)?.lease ?? 0n;
  const fate = !hasLeaseEnded ? '' : type === 'skip' ? ' has ended' : ' has ended: without a lease';
  return `${type}\t${showKey(key)}${lease === 0n ? '' : `\t(lease ${leaseText(lease)}${fate})`}`;
}

function jsonStep({ type, key, past, present, hasLeaseEnded }: Step): object {
  const lease = (past ?? present)?.lease ?? 0n;
  return { type, ...jsonKey(key), lease: lease === 0n ? null : leaseText(lease), leaseEnded: hasLeaseEnded };
}

function summarize(counts: Counts): string[] {
  const { create, change, delete: deleted, skip, keep } = counts;
  const skipped = `${countText(skip, 'key')} skipped, whose lease has ended; --without-lease brings such keys back for good`;
  return [
    ...(skip === 0 ? [] : [skipped]),
    ...(keep === 0 ? [] : [`${countText(keep, 'key')} kept, because of later writes`]),
    writesIn(counts) === 0 ? 'nothing to undo' : `${create} to create, ${change} to change, ${deleted} to delete`,
  ];
}

async function writeAll(
  client: StoreClient,
  spool: Spool,
  plan: Plan,
  isOneRevision: boolean,
  { io, print }: StoreContext,
): Promise<number> {
  const { revision } = plan;
  const tally = { written: 0, left: 0 };
  await changeBy(io, client, async () => {
    for await (const txn of spool)
      for await (const result of write(client, txn)) {
        if ('count' in result) {
          tally.written += result.count;
          continue;
        }
        const { key, hindrance: reason } = result;
        tally.left++;
        print({ type: 'left', ...jsonKey(key), reason }, () => `left\t${showKey(key)}\t(${FAILURE_TEXTS[reason]})`);
      }
  }).catch((error: unknown) => {
    const code = exitCodeOf(error);
    if (tally.written === 0 && code !== EXIT.unknown) throw error;
    const why = io.signal.aborted ? 'interrupted' : messageOf(error);
    const message = `${why}; at least ${tally.written} of ${countText(writesIn(plan), 'key')} are undone: run the same command again for the rest`;
    throw new PartialError(message, EXIT.unknown, { ...tally, revision });
  });
  const { written, left } = tally;
  // Do not suggest `--to` after `--revision`: there may be no prefix, and `--to` with `--all` would also revert what
  // others have written since.
  const back = written === 0 || isOneRevision ? '' : `; --to ${revision} takes that back`;
  print(
    { stage: 'done', ...tally, revision },
    () => `${countText(written, 'key')} undone${left === 0 ? '' : `, ${left} left`}${back}`,
  );
  return left === 0 ? OK : EXIT.refused;
}
