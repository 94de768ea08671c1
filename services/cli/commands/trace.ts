/** `synodctl trace` merges the events of all members of a running cluster into one sequence. */
import { messageOf } from '#shared/base/errors.ts';
import { memberName, mergeTraces, memberShort } from '#shared/client/trace.ts';
import type { ProposalId, Proposed } from '#shared/client/index.ts';
import type { MergedTrace, TraceChange, Traced, TraceMember } from '#shared/client/trace.ts';
import { idOfClient } from '#shared/client/proposal-id.ts';
import { realClock } from '#shared/process/clock.ts';
import { readPayload } from '#shared/wire/codec/client.ts';
import { OK, withClient } from '../context.ts';
import { openTo } from '#shared/ops/reach.ts';
import type { Context } from '../context.ts';
import { UsageError } from '#shared/base/usage.ts';
import { ageText, showLine, showName, timeText, readName } from '#shared/ops/text.ts';
import { changeBy } from '../one-change.ts';
import { TextChart } from '../trace/chart.ts';
import { droppedLine, jsonLine } from '#shared/ops/trace/recording.ts';
import { describe, logText } from '#shared/ops/trace/words.ts';
import { lanesOf, Rows } from '#shared/ops/trace/rows.ts';
import type { Row } from '#shared/ops/trace/rows.ts';
import { sceneOf, renderSvg } from '../trace/svg.ts';
import { requireSvgFile, writeSvgFile } from '../trace/svg-file.ts';
import { parseValue } from '#shared/ops/values.ts';
import { ROLES } from '#shared/ops/endpoints.ts';
import { withOwnIds, withPresentAcceptors } from '#shared/ops/gather.ts';
import { clusterCommand } from '../declare.ts';
import { syntax } from '../flags.ts';
import type { FlagsOf } from '../flags.ts';
import { duration } from '../parse.ts';

/** The maximum number of rows in an SVG chart. This keeps it readable, and bounds the memory. */
const SVG_ROWS_MAX = 2_000;
/** How long a row of the chart waits for further events that belong to it, in milliseconds. */
const FLUSH_MS = 150;
/** How long `--propose` waits for all learners to apply the value after it was chosen, in milliseconds. */
const APPLY_MS = 3_000;
const FOR_MS_MAX = 7 * 24 * 3_600_000;

const TRACE_SYNTAX = syntax()
  .option('-l, --log <name>', 'show only this log (default: all logs; with --propose, the log "default")', readName)
  .option(
    '--id <id>',
    'show only this proposal, CLIENT:SESSION:SEQUENCE; with --log, also the elections of its log',
    parseId,
  )
  .option('--propose <value>', 'propose this value, and show what happens to it until it is applied')
  .option('--for <time>', 'stop after this time, such as 10s', duration('--for', 1, FOR_MS_MAX))
  .option('--chart', 'draw a message sequence chart, with a lane for each member')
  .option('--svg <file>', 'write the chart to this SVG file at the end')
  .option('--all', "include heartbeats, every disk sync and Synod's internal logs");

type TraceFlags = FlagsOf<typeof TRACE_SYNTAX>;

export const traceCommand = clusterCommand({
  name: 'trace',
  summary: 'Show the events of all members in one sequence, live, until Ctrl-C.',
  examples: [
    'synodctl trace --log orders',
    'synodctl trace --propose hello --chart',
    'synodctl trace --log orders --for 10s --svg orders.svg',
    'synodctl trace --log orders --id 0dad1b6e71458c6c8fbdf83ad72084a1:17:3',
  ],
  takes: TRACE_SYNTAX,
  async run(_args, options, context) {
    const { io } = context;
    const { id: proposal, for: forMs } = options;
    const value = options.propose === undefined ? undefined : readPayload(parseValue(options.propose, false));
    if (context.json && (options.chart === true || options.svg !== undefined))
      throw new UsageError('--json prints events; give it without --chart and --svg');
    if (value !== undefined && proposal !== undefined) throw new UsageError('give --propose or --id, not both');
    const log = options.log ?? (value === undefined ? undefined : 'default');
    const addresses = await reachableAddresses(
      await withOwnIds(await withPresentAcceptors(context, { standbys: true }), ROLES),
    );
    if (options.svg !== undefined) requireSvgFile(options.svg);

    const stop = new AbortController();
    const end = (): void => {
      stop.abort();
    };
    io.signal.addEventListener('abort', end, { once: true });
    if (io.signal.aborted) end();
    const cancel = forMs === undefined ? (): void => undefined : realClock.after(forMs, end);
    const merged = mergeTraces(addresses, {
      tls: context.tls,
      ...(log === undefined ? {} : { log }),
      ...(proposal === undefined ? {} : { proposal }),
      values: true,
      idle: options.all ?? false,
      signal: stop.signal,
      onChange: (change) => {
        warnIfLost(change, context);
      },
    });
    try {
      const members = await merged.ready;
      const out = new EventPrinter(options, context, members, log);
      if (value === undefined) {
        io.err(
          `following ${members.length} members${forMs === undefined ? '; Ctrl-C ends' : ` for ${ageText(forMs)}`}`,
        );
        for await (const event of merged) out.event(event, merged.sendingOf(event));
      } else
        for (const event of await proposeTraced(merged, members, log ?? 'default', value, context, end))
          out.event(event, merged.sendingOf(event));
      out.end();
      return OK;
    } finally {
      cancel();
      end();
      if (merged.dropped > 0 && context.json) io.out(droppedLine(merged.dropped));
      if (merged.dropped > 0)
        io.err(
          `${merged.dropped} events are missing: more happened than is told (1,000 at once and 100 a second of each member); --log or --id look closer`,
        );
    }
  },
});

/**
 * Returns the addresses of the members that accept a connection, and warns about each of the others. Throws if none
 * does.
 */
async function reachableAddresses(context: Context): Promise<string[]> {
  const { endpoints, io, timeoutMs } = context;
  const failures: unknown[] = [];
  for (const [role, error] of endpoints.notFound) io.err(showLine(`without the ${role}s: ${error.message}`));
  const asked = endpoints.places.map(async ({ role, id, address, listening }) => {
    const without = (why: string): string[] => {
      io.err(showLine(`without ${role} ${id}: ${why}`));
      return [];
    };
    if (!listening) return without(`nobody answers at ${address}`);
    try {
      (await openTo(context, role, address, timeoutMs)).close();
      return [address];
    } catch (error) {
      failures.push(error);
      return without(messageOf(error));
    }
  });
  const addresses = (await Promise.all(asked)).flat();
  if (addresses.length > 0) return addresses;
  if (failures.length > 0) throw failures[0];
  // No member is listening, so this throws the usual error, which says how to start a cluster.
  return endpoints.reachable('acceptor');
}

function warnIfLost({ address, member, change, why }: TraceChange, { io }: Context): void {
  if (change === 'lost')
    io.err(showLine(`${member === undefined ? address : memberName(member)} is not followed: ${why}`));
}

/** Proposes a value, waits until all learners have applied it, and returns the events that concern it. */
async function proposeTraced(
  merged: MergedTrace,
  members: readonly TraceMember[],
  log: string,
  value: Uint8Array,
  context: Context,
  end: () => void,
): Promise<Traced[]> {
  const events: Traced[] = [];
  const learners = members.filter(({ role }) => role === 'learner').length;
  let proposed: Proposed | undefined;
  let failure: Error | undefined;
  const proposing = withClient(context, ['proposer'], async (client) => {
    proposed = await changeBy(context.io, client, () => client.propose(log, value));
    realClock.after(APPLY_MS, end);
  }).catch((error: unknown) => {
    failure = error instanceof Error ? error : new Error(messageOf(error));
    end();
  });
  for await (const event of merged) {
    if (event.log === log) events.push(event);
    if (proposed === undefined) continue;
    const { slot } = proposed;
    const done = new Set(
      events.flatMap((each) => (each.kind === 'applied' && covers(each, slot) ? [each.member.id] : [])),
    );
    if (done.size >= learners) end();
  }
  await proposing;
  if (failure !== undefined) throw failure;
  const slot = proposed?.slot ?? 0;
  return events.filter((event) => event.first === undefined || isPhase1(event) || covers(event, slot));
}

function covers({ first, count }: Traced, slot: number): boolean {
  return first !== undefined && first <= slot && slot < first + count;
}

/** Whether the event is a phase-1 message. Such a message concerns the whole log, although it names a first slot. */
function isPhase1({ message }: Traced): boolean {
  return message === 'ask' || message === 'prepare' || message === 'promise';
}

/** Prints events as JSON, as lines or as a chart, and collects the rows for `--svg`. */
class EventPrinter {
  readonly #options: TraceFlags;
  readonly #context: Context;
  readonly #members: readonly TraceMember[];
  readonly #log: string | undefined;
  readonly #rows: Rows;
  readonly #chart: TextChart | undefined;
  readonly #kept: Row[] = [];
  #missing = 0;
  #cancelFlush: (() => void) | undefined;

  constructor(options: TraceFlags, context: Context, members: readonly TraceMember[], log: string | undefined) {
    const { io } = context;
    this.#options = options;
    this.#context = context;
    this.#members = members;
    this.#log = log;
    this.#rows = new Rows(options.all ?? false);
    if (options.chart !== true) return;
    this.#chart = new TextChart(lanesOf(members), io.columns ?? 80, io.color ?? false);
    io.out(this.#chart.head());
  }

  event(event: Traced, send: Traced | undefined): void {
    const { io, json } = this.#context;
    if (json) io.out(jsonLine(event));
    else if (this.#chart === undefined) io.out(timelineLine(event, this.#log === undefined));
    if (this.#chart === undefined && this.#options.svg === undefined) return;
    this.#rows.push(event, send);
    this.#cancelFlush ??= realClock.after(FLUSH_MS, () => {
      this.#cancelFlush = undefined;
      this.#flush();
    });
  }

  end(): void {
    this.#cancelFlush?.();
    this.#flush();
    const { svg } = this.#options;
    if (svg === undefined) return;
    const notes = this.#missing === 0 ? [] : [`${this.#missing} more rows are left out`];
    const title = `What happened${this.#log === undefined ? '' : ` in log ${showName(this.#log)}`}`;
    const lanes = lanesOf(this.#members);
    const done = this.#options.propose === undefined ? undefined : 'the value is chosen';
    writeSvgFile(svg, renderSvg([sceneOf(this.#kept)], { title, lanes, notes }), done);
    this.#context.io.err(`${showName(svg)}: ${this.#kept.length} rows`);
  }

  #flush(): void {
    for (const row of this.#rows.flush()) {
      for (const line of this.#chart?.lines(row) ?? []) this.#context.io.out(line);
      if (this.#options.svg === undefined) continue;
      if (this.#kept.length < SVG_ROWS_MAX) this.#kept.push(row);
      else this.#missing++;
    }
  }
}

/**
 * Parses `CLIENT:SESSION:SEQUENCE`, or only `CLIENT` for a decree. CLIENT is the client's id or key, in hex digits or
 * base64.
 */
function parseId(given: string): ProposalId {
  const [client = '', session = '0', sequence = '0', ...more] = given.split(':');
  const hex = idOfClient(Buffer.from(client, /^([0-9a-f]{32}){1,2}$/i.test(client) ? 'hex' : 'base64'));
  const numbers = [session, sequence].map((text) => (/^\d{1,16}$/.test(text) ? Number(text) : NaN));
  const [first = NaN, second = NaN] = numbers;
  if (hex.length !== 32 || more.length > 0 || !Number.isSafeInteger(first) || !Number.isSafeInteger(second))
    throw new UsageError(
      `--id must be CLIENT:SESSION:SEQUENCE as synodctl log --all --json shows them (of a decree CLIENT alone), not ${JSON.stringify(given)}`,
    );
  return { client: hex, session: first, sequence: second };
}

/** Formats an event as a line such as `16:02:03.412  p1 ──▶ a*   prepare 4.p1`. */
function timelineLine(event: Traced, showLog: boolean): string {
  // Leave out the date: a trace shows only what is happening now.
  const at = timeText(event.wallMs, true).slice(-12);
  const log = showLog && event.log !== '' ? `  ${logText(event)}` : '';
  return showLine(`${at}  ${whoText(event).padEnd(10)} ${describe(event)}${log}`);
}

function whoText(event: Traced): string {
  const own = memberShort(event.member);
  if (event.kind === 'sent') return `${own} ──▶ ${memberShort(event.peer)}`;
  if (event.kind === 'received') return `${own} ◀── ${memberShort(event.peer)}`;
  return own;
}
