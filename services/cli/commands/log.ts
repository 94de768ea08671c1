/** `synodctl log` and `synodctl subscribe` print the chosen values of a log, slot by slot. */
import { RESERVED_LOG_PREFIX } from '#shared/base/limits.ts';
import { formatBallot } from '#shared/paxos/ballot.ts';
import { ClientError } from '#shared/client/index.ts';
import type { Entry, Page, ReadOptions, SynodClient } from '#shared/client/index.ts';
import { OK, withClient } from '../context.ts';
import type { Context } from '../context.ts';
import { showLine } from '#shared/ops/text.ts';
import { jsonValue, showValue } from '#shared/ops/values.ts';
import { Option } from '@commander-js/extra-typings';
import { retentionCommands } from './retention.ts';
import { clusterCommand } from '../declare.ts';
import { syntax, LOG_FLAG } from '../flags.ts';
import type { FlagsOf } from '../flags.ts';
import { wholeNumber } from '../parse.ts';

const ENTRY_FLAGS = syntax(LOG_FLAG)
  .option('--all', 'include no-ops, duplicates and session openings')
  .option('--base64', 'print values as base64');

const LIMIT = 100;

export const logCommand = clusterCommand({
  name: 'log',
  summary: 'Show the chosen values of a log, slot by slot.',
  examples: ['synodctl log --log orders --from 100 --limit 20', 'synodctl log --log orders --tail 10'],
  takes: syntax(ENTRY_FLAGS)
    .option('--from <slot>', 'the first slot (default 0)', wholeNumber('--from', 0))
    .option('--limit <n>', `maximum number of entries (default ${LIMIT})`, wholeNumber('--limit', 1))
    .addOption(
      new Option('--tail <n>', 'show only the last n entries; not with --from or --limit')
        .argParser(wholeNumber('--tail', 1))
        .conflicts(['from', 'limit']),
    )
    .option('--local', 'read what one learner has, without asking a quorum where the log ends'),
  usageHint: '(see --help; to name a log, use --log)',
  subcommands: retentionCommands,
  async run(_args, options, context) {
    const { tail } = options;
    let from = options.from ?? 0;
    let left = tail ?? options.limit ?? LIMIT;
    const isLocal = options.local === true;
    // The first page determines the end of the log. Later pages ask for slots up to that end, so that a learner that is
    // behind must catch up before it answers. A local read continues until a page is empty instead: a stopped log seems
    // to end where it stopped, and only a read from that slot reports the error.
    let end: number | undefined;
    return withClient(context, ['learner'], async (client) => {
      const read: Read = (range) =>
        client.read(options.log, { linearizable: !isLocal, all: options.all ?? false, ...range });
      if (tail !== undefined) ({ from, end } = await findTail(tail, read, isLocal));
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
        for (const entry of page.entries) printEntry(entry, options, context);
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
  },
});

type Read = (range: ReadOptions) => Promise<Page>;

/**
 * Finds the range of slots that holds the last `count` entries. Some slots are not shown, such as no-ops, so this reads
 * backwards in spans that double.
 */
async function findTail(count: number, read: Read, isLocal: boolean): Promise<{ from: number; end: number }> {
  const any = await read({ limit: 1, all: true });
  // Read again from the end: if the log is stopped at the first learner, the client moves on to another. If it is
  // stopped at all of them, the caller's last read reports that.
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

export const subscribeCommand = clusterCommand({
  name: 'subscribe',
  summary: 'Show the new values of a log as they are applied, until Ctrl-C.',
  examples: ['synodctl subscribe --log orders', 'synodctl subscribe --log orders --from 0'],
  takes: syntax(ENTRY_FLAGS)
    .option('--from <slot>', 'the first slot (default: the end of the log)', wholeNumber('--from', 0))
    .option('--limit <n>', 'stop after this many entries', wholeNumber('--limit', 1)),
  async run(_args, options, context) {
    const { from: given, limit = Infinity } = options;
    return withClient(context, ['learner'], async (client) => {
      let count = 0;
      const { signal } = context.io;
      const from = given ?? (await nextSlot(client, options.log, signal));
      if (given === undefined && from > 0)
        context.io.err(`waiting for values from slot ${from} on; --from 0 shows earlier ones`);
      else void warnIfEmpty(client, options.log, context);
      const onWaiting = ({ message }: ClientError): void => {
        context.io.err(showLine(`still trying: ${message}`));
      };
      for await (const entry of client.subscribe(options.log, { from, all: options.all ?? false, onWaiting, signal })) {
        printEntry(entry, options, context);
        if (++count >= limit) break;
      }
      return OK;
    });
  },
});

/**
 * Returns the first slot that is not applied yet. The read is linearizable, so every proposal that was acknowledged
 * before it has a lower slot.
 */
async function nextSlot(client: SynodClient, log: string, signal: AbortSignal): Promise<number> {
  try {
    return (await client.read(log, { limit: 1, all: true, signal })).applied;
  } catch (error) {
    if (error instanceof ClientError && error.code === 'NOT_FOUND') return 0;
    throw error;
  }
}

/**
 * Prints a notice if the log is empty. The subscription would wait silently for the first value, although the name may
 * be mistyped.
 */
async function warnIfEmpty(client: SynodClient, log: string, { io }: Context): Promise<void> {
  // Ignore errors here; the subscription reports them.
  const { end } = await client.end(log).catch(() => ({ end: undefined }));
  if (end === 0) io.err(`there is no log ${JSON.stringify(log)} yet: waiting for its first value`);
}

function printEntry(entry: Entry, options: FlagsOf<typeof ENTRY_FLAGS>, { print }: Context): void {
  const { slot, kind, effect, client, session, sequence } = entry;
  const base64 = options.base64 ?? false;
  const ballot = entry.ballot === undefined ? undefined : formatBallot(entry.ballot);
  const id = kind === 'no-op' ? {} : { client, session, sequence };
  print({ slot, ballot: ballot ?? null, kind, effect, ...id, ...jsonValue(entry.value, base64) }, () => {
    const what =
      kind === 'proposal' || kind === 'decree'
        ? `${showValue(entry.value, base64)}${effect === 'applied' ? '' : `  (${effect})`}`
        : `(${kind}${kind === 'session' ? ` of ${client}` : ''})`;
    return `slot ${slot}  ballot ${ballot ?? '–'}  ${what}`;
  });
}

function whyDropped(log: string): string {
  return log.startsWith(RESERVED_LOG_PREFIX)
    ? "learners keep only the latest entries of Synod's own logs"
    : 'synodctl log kept shows the limits that are set now';
}
