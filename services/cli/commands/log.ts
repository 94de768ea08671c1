/** `synodctl log` and `synodctl subscribe`: what was chosen, slot by slot. */
import { RESERVED_LOG_PREFIX } from '../../../shared/base/limits.ts';
import { formatBallot } from '../../../shared/paxos/ballot.ts';
import { ClientError } from '../../../shared/client/index.ts';
import type { Entry, Page, ReadOptions, SynodClient } from '../../../shared/client/index.ts';
import { OK, parseNumber, withClient } from '../context.ts';
import type { CommonOptions, Context } from '../context.ts';
import { showLine } from '../../../shared/ops/text.ts';
import { jsonValue, showValue } from '../../../shared/ops/values.ts';

export interface LogOptions extends CommonOptions {
  readonly log: string;
  readonly from?: string;
  readonly tail?: string;
  readonly limit?: string;
  readonly all?: boolean;
  readonly local?: boolean;
  readonly base64?: boolean;
}

const LIMIT = 100;

export async function showLog(options: LogOptions, context: Context): Promise<number> {
  let from = parseNumber(options.from ?? '0', '--from', 0);
  const tail = options.tail === undefined ? undefined : parseNumber(options.tail, '--tail', 1);
  let left = tail ?? (options.limit === undefined ? LIMIT : parseNumber(options.limit, '--limit', 1));
  const isLocal = options.local === true;
  // The first page finds out where the end is. Another learner, which may be behind, has to come that far before it gives the rest.
  // A local read goes on to an empty page instead: a stopped log seems to end where it stopped, and only a read from there says so.
  let end: number | undefined;
  return withClient(context, ['learner'], async (client) => {
    const read: Read = (range) =>
      client.read(options.log, { linearizable: !isLocal, all: options.all ?? false, ...range });
    if (tail !== undefined) ({ from, end } = await lastOf(tail, read, isLocal));
    for (;;) {
      const page = await read({
        from,
        limit: Math.min(left, 1_000),
        ...(end === undefined || isLocal ? {} : { to: end }),
      });
      if (isLocal && page.applied < (end ?? 0))
        context.io.err(`another learner answers now, which has only the slots below ${page.applied}`);
      end = isLocal ? page.applied : (end ?? page.applied);
      if (from < page.first) context.io.err(`the slots below ${page.first} were dropped; ${whyDropped(options.log)}`);
      for (const entry of page.entries) print(entry, options, context);
      left -= page.entries.length;
      if (page.next <= from || (page.next >= end && !isLocal)) return OK;
      from = page.next;
      if (left > 0) continue;
      if (options.limit !== undefined) return OK;
      const hasMore = from < end || (await read({ from, limit: 1 })).next > from;
      if (hasMore && tail === undefined) context.io.err(`… and more: --from ${from}, or --limit N for longer pages`);
      return OK;
    }
  });
}

type Read = (range: ReadOptions) => Promise<Page>;

/** Where the last `count` entries are. Not every slot has an entry that is shown, so this looks further and further back. */
async function lastOf(count: number, read: Read, isLocal: boolean): Promise<{ from: number; end: number }> {
  const any = await read({ limit: 1, all: true });
  // If the log is stopped at that learner, this goes to another one. If it is stopped at all, the last read says so.
  const { first, applied: end } = isLocal
    ? await read({ from: any.applied, limit: 1, all: true }).catch(() => any)
    : any;
  let missing = count;
  for (let to = end, span = count; to > first; to -= span, span *= 2) {
    const slots: number[] = [];
    for (let from = Math.max(first, to - span); from < to;) {
      const { entries, next } = await read({ from, to });
      for (const { slot } of entries) slots.push(slot);
      from = next > from ? next : to;
    }
    const from = slots.at(-missing);
    if (from !== undefined) return { from, end };
    missing -= slots.length;
  }
  return { from: 0, end };
}

export async function subscribe(options: LogOptions, context: Context): Promise<number> {
  const given = options.from === undefined ? undefined : parseNumber(options.from, '--from', 0);
  const limit = options.limit === undefined ? Infinity : parseNumber(options.limit, '--limit', 1);
  return withClient(context, ['learner'], async (client) => {
    let count = 0;
    const { signal } = context.io;
    const from = given ?? (await nextSlot(client, options.log, signal));
    if (given === undefined && from > 0)
      context.io.err(`waiting for values from slot ${from} on; --from 0 shows earlier ones`);
    else void sayIfNew(client, options.log, context);
    const onWaiting = ({ message }: ClientError): void => {
      context.io.err(showLine(`still trying: ${message}`));
    };
    for await (const entry of client.subscribe(options.log, { from, all: options.all ?? false, onWaiting, signal })) {
      print(entry, options, context);
      if (++count >= limit) break;
    }
    return OK;
  });
}

/** The first slot that is not applied. The read is linearizable, so every proposal that was answered before it has a lower slot. */
async function nextSlot(client: SynodClient, log: string, signal: AbortSignal): Promise<number> {
  try {
    return (await client.read(log, { limit: 1, all: true, signal })).applied;
  } catch (error) {
    if (error instanceof ClientError && error.code === 'NOT_FOUND') return 0;
    throw error;
  }
}

/** A subscription to a log that nobody has written to waits for its first value, which may be a slip of the pen. */
async function sayIfNew(client: SynodClient, log: string, { io }: Context): Promise<void> {
  // Any trouble is for the subscription to tell.
  const { end } = await client.end(log).catch(() => ({ end: undefined }));
  if (end === 0) io.err(`there is no log ${JSON.stringify(log)} yet: waiting for its first value`);
}

function print(entry: Entry, options: LogOptions, { io, json }: Context): void {
  const { slot, kind, effect, client, session, sequence } = entry;
  const base64 = options.base64 ?? false;
  const ballot = entry.ballot === undefined ? undefined : formatBallot(entry.ballot);
  if (json) {
    const id = kind === 'no-op' ? {} : { client, session, sequence };
    io.out(JSON.stringify({ slot, ballot: ballot ?? null, kind, effect, ...id, ...jsonValue(entry.value, base64) }));
    return;
  }
  const what =
    kind === 'proposal' || kind === 'decree'
      ? `${showValue(entry.value, base64)}${effect === 'applied' ? '' : `  (${effect})`}`
      : `(${kind}${kind === 'session' ? ` of ${client}` : ''})`;
  io.out(`slot ${slot}  ballot ${ballot ?? '–'}  ${what}`);
}

function whyDropped(log: string): string {
  return log.startsWith(RESERVED_LOG_PREFIX)
    ? "learners keep only the latest entries of Synod's own logs"
    : 'synodctl log kept shows the limits that are set now';
}
