/**
 * Reads and writes recordings, the format of `synodctl trace --json` and the simulator. Each line is one JSON object,
 * in the order given by `TraceMerger`:
 *
 * - `{"wallMs":1766793600000.5,"member":"acceptor 1","kind":"voted",…}` is an event.
 * - `{"wallMs":1766793600020,"remark":"acceptor 2 crashes"}` is something that no member reports, such as a fault that
 *   the simulator injected.
 * - `{"dropped":120}` says that 120 events are missing.
 *
 * Only the first 8 digits of a ballot's incarnation are written; the reader pads them with zeros.
 */
import { isUtf8 } from 'node:buffer';
import { createReadStream } from 'node:fs';
import * as z from 'zod';
import { SynodError, messageOf } from '#shared/base/errors.ts';
import { decodeFile } from '#shared/base/text.ts';
import { memberName } from '#shared/client/trace-merge.ts';
import type { Traced } from '#shared/client/trace-merge.ts';
import { BALLOT_ZERO, CLASSIC, FAST, INHERITED, formatBallot } from '#shared/paxos/ballot.ts';
import type { Ballot } from '#shared/paxos/ballot.ts';
import { TRACE_KINDS, TRACE_LIMITS, TRACE_MESSAGES, missingField } from '#shared/wire/codec/trace.ts';
import type { TraceMember } from '#shared/wire/codec/trace.ts';
import { showName } from '../text.ts';

export interface Remark {
  /** Unix time in milliseconds. */
  readonly wallMs: number;
  readonly remark: string;
}

export interface Recording {
  /** The events in file order. Never empty. */
  readonly events: readonly Traced[];
  readonly remarks: readonly Remark[];
  /** The number of events that the file reports as missing. */
  readonly dropped: number;
  /** The number of events and remarks left out from the start, because the file exceeds the limits. */
  readonly skipped: number;
}

export const RECORDING_LIMITS = { events: 200_000, remarks: 10_000, lineBytes: 65_536 } as const;

/**
 * Formats an event as one line of a recording, without empty fields. Ballots, members and values are written as
 * elsewhere in synodctl.
 */
export function jsonLine(event: Traced): string {
  const { member, peer, ballot, higher, value, votes, proposal } = event;
  const { kind, message, log, first, count, number, word, why, phase, protocol, sequence, cause, atMs, wallMs } = event;
  return JSON.stringify({
    at: new Date(wallMs).toISOString(),
    wallMs,
    member: memberName(member),
    sequence,
    cause: cause === 0 ? undefined : cause,
    atMs,
    kind,
    message,
    peer: peer === undefined ? undefined : memberName(peer),
    log: log === '' ? undefined : log,
    ballot: ballotText(ballot),
    higher: ballotText(higher),
    first,
    count: count === 0 ? undefined : count,
    number: number === 0 ? undefined : number,
    revisions: event.revisions,
    phase,
    protocol,
    word: word === '' ? undefined : word,
    why: why === '' ? undefined : why,
    outcome: event.outcome,
    proposal,
    ...valueJson(value),
    votes: votes.length === 0 ? undefined : votes.map(votesJson),
  });
}

export function remarkLine({ wallMs, remark }: Remark): string {
  return JSON.stringify({ wallMs, remark });
}

export function droppedLine(dropped: number): string {
  return JSON.stringify({ dropped });
}

function votesJson({ first, count, ballot, value }: Traced['votes'][number]): object {
  return { first, count, ballot: ballotText(ballot), ...valueJson(value) };
}

function ballotText(ballot: Ballot | undefined): string | undefined {
  return ballot === undefined ? undefined : formatBallot(ballot);
}

function valueJson(value: Uint8Array | undefined): object {
  if (value === undefined) return {};
  const bytes = Buffer.from(value);
  return isUtf8(bytes) ? { value: bytes.toString('utf8') } : { value_base64: bytes.toString('base64') };
}

const whole = z.int().min(0);
const time = z.number().min(0).max(8.64e15);
const words = z.string().max(4_096);
const member = z
  .string()
  .regex(/^(proposer|acceptor|learner)(s| [1-9]\d{0,8})$/, 'expected a member such as "acceptor 1"')
  .transform((name) => ({ role: name.replace(/(s| .*)$/, ''), id: Number(name.split(' ')[1] ?? 0) }) as TraceMember);
const ballot = z
  .string()
  .regex(/^(0|inherited|\d{1,15}\.p\d{1,9}\.[0-9a-f]{8}f?)$/, 'expected a ballot such as "3.p1.9f86d081"')
  .transform(parseBallot);
const VALUE = { value: words.optional(), value_base64: words.optional() };

// Unknown fields are ignored, because a later version may add some.
const EVENT = z.object({
  wallMs: time,
  member,
  sequence: whole,
  cause: whole.default(0),
  atMs: z.number(),
  kind: z.enum(TRACE_KINDS),
  message: z.enum(TRACE_MESSAGES).optional(),
  peer: member.optional(),
  log: words.default(''),
  ballot: ballot.optional(),
  higher: ballot.optional(),
  first: whole.optional(),
  count: whole.default(0),
  number: whole.default(0),
  revisions: whole.optional(),
  phase: z.enum(['prepare', 'accept']).optional(),
  protocol: z.enum(['basic', 'multi', 'fast', 'probe', 'finish']).optional(),
  word: words.default(''),
  why: words.default(''),
  outcome: z.enum(['none', 'unknown']).optional(),
  proposal: z.object({ client: z.string().regex(/^[0-9a-f]{32}$/), session: whole, sequence: whole }).optional(),
  ...VALUE,
  votes: z
    .array(z.object({ first: whole, count: whole, ballot, ...VALUE }).transform(withValue))
    .max(TRACE_LIMITS.votesMax)
    .default([]),
});
const REMARK = z.object({ wallMs: time, remark: words });
const DROPPED = z.object({ dropped: whole });

function parseBallot(text: string): Ballot {
  if (!text.includes('.')) return text === '0' ? BALLOT_ZERO : INHERITED;
  const [round = '', proposer = '', rest = ''] = text.split('.');
  return {
    round: Number(round),
    proposer: Number(proposer.slice(1)),
    incarnation: rest.slice(0, 8).padEnd(16, '0'),
    kind: rest.length > 8 ? FAST : CLASSIC,
  };
}

function withValue<T extends { value?: string | undefined; value_base64?: string | undefined }>(
  fields: T,
): Omit<T, keyof typeof VALUE> & { value: Uint8Array | undefined } {
  const { value: text, value_base64: base64, ...rest } = fields;
  const given = text ?? base64;
  return {
    ...rest,
    value: given === undefined ? undefined : Buffer.from(given, text === undefined ? 'base64' : 'utf8'),
  };
}

function parsed<T>(shape: z.ZodType<T>, json: unknown): T {
  const { data, error } = shape.safeParse(json);
  if (error === undefined) return data;
  const [issue] = error.issues;
  throw new Error(`${issue?.path.join('.') ?? ''}: ${issue?.message ?? ''}`);
}

/** Parses one line of a recording. Throws an Error that names the invalid field. */
export function readLine(line: string): Traced | Remark | { readonly dropped: number } {
  const json: unknown = JSON.parse(line);
  if (typeof json !== 'object' || json === null) throw new Error('it is not a JSON object');
  if ('remark' in json) return parsed(REMARK, json);
  if ('dropped' in json) return parsed(DROPPED, json);
  const event = withValue(parsed(EVENT, json)) as Traced;
  const missing = missingField(event);
  if (missing !== undefined) throw new Error(`${missing}: an event of the kind "${event.kind}" needs it`);
  return event;
}

/**
 * Reads a recording, and keeps its last `eventsMax` events, since the interesting part is usually at the end. An
 * incomplete last line is ignored. Throws NOT_FOUND if the file is unreadable, and INVALID_ARGUMENT, with the line and
 * field, if it is malformed.
 */
export async function readRecording(path: string, eventsMax: number = RECORDING_LIMITS.events): Promise<Recording> {
  const events: Traced[] = [];
  const remarks: Remark[] = [];
  let [dropped, skipped, number] = [0, 0, 0];
  const keepLast = (list: unknown[], max: number): void => {
    skipped += list.splice(0, Math.max(0, list.length - max)).length;
  };
  for await (const { line, isWhole } of linesOf(path)) {
    number++;
    try {
      if (line.length > RECORDING_LIMITS.lineBytes)
        throw new Error(`it is longer than ${String(RECORDING_LIMITS.lineBytes)} bytes`);
      const text = decodeFile(line);
      if (text.trim() === '') continue;
      const read = readLine(text);
      if ('kind' in read) events.push(read);
      else if ('remark' in read) remarks.push(read);
      else dropped += read.dropped;
    } catch (error) {
      if (!isWhole && error instanceof SyntaxError && events.length > 0) break;
      throw noRecording(path, `line ${number}: ${messageOf(error)}`);
    }
    // Trim only once the list is 25% over the limit, because each trim moves the whole array.
    if (events.length > eventsMax * 1.25) keepLast(events, eventsMax);
    if (remarks.length > RECORDING_LIMITS.remarks * 1.25) keepLast(remarks, RECORDING_LIMITS.remarks);
  }
  keepLast(events, eventsMax);
  keepLast(remarks, RECORDING_LIMITS.remarks);
  if (events.length === 0) throw noRecording(path, 'it has no events');
  return { events, remarks, dropped, skipped };
}

function noRecording(path: string, why: string): SynodError {
  const message = `${showName(path)} is not a recording: ${why}. Make one with: synodctl trace --json --all > FILE`;
  return new SynodError('INVALID_ARGUMENT', message);
}

/** Yields the file's lines. Stops at an overlong line, without reading all of it. */
async function* linesOf(path: string): AsyncGenerator<{ line: Buffer; isWhole: boolean }> {
  // Read as latin1 (one character per byte), because a chunk may end in the middle of a UTF-8 character.
  let rest = '';
  try {
    for await (const chunk of createReadStream(path, 'latin1') as AsyncIterable<string>) {
      const lines = (rest + chunk).split('\n');
      rest = lines.pop() ?? '';
      for (const line of lines) yield { line: Buffer.from(line, 'latin1'), isWhole: true };
      if (rest.length > RECORDING_LIMITS.lineBytes) break;
    }
  } catch (error) {
    throw new SynodError('NOT_FOUND', `the recording ${showName(path)} cannot be read: ${messageOf(error)}`);
  }
  yield { line: Buffer.from(rest, 'latin1'), isWhole: false };
}
