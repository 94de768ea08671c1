/**
 * The stored form of a chosen batch: its ballot, its bytes, and the outcomes of those entries that did not simply take
 * effect (such as a duplicate command, or the opening of a session that was already open). Every entry's outcome can
 * thus be read later, without the session table of that time.
 */
import { assert } from '#shared/base/assert.ts';
import { Batch } from '#shared/base/batch.ts';
import { ByteReader, ByteWriter } from '#shared/machine/bytes.ts';
import type { Entry, UnknownEntry } from '#shared/machine/entry.ts';
import { SESSION_REFUSALS } from '#shared/machine/sessions.ts';
import type { Applied, SessionRefusal } from '#shared/machine/sessions.ts';
import type { Ballot } from '#shared/paxos/ballot.ts';
import { CLASSIC, FAST } from '#shared/paxos/ballot.ts';

/** A number for every outcome, used in the digest and on disk. The numbers are part of both formats: never change one. */
const CODES = {
  'no-op': 0,
  decree: 1,
  opened: 2,
  applied: 3,
  duplicate: 4,
  'session-unknown': 5,
  'session-expired': 6,
  'below-window': 7,
  'above-window': 8,
  'out-of-order': 9,
  'request-id-reused': 10,
  'too-many-request-ids': 11,
} as const;
const REFUSALS = new Map<number, SessionRefusal>(SESSION_REFUSALS.map((reason) => [CODES[reason], reason]));

export interface StoredBatch {
  readonly first: number;
  readonly ballot: Ballot;
  readonly batch: Batch;
  /** The outcomes that differ from `usualOutcome`, by the entry's position in the batch. */
  readonly exceptions: ReadonlyMap<number, Applied>;
}

/** The byte that stands for an outcome in the digest. */
export function outcomeCode(applied: Applied): number {
  return applied.kind === 'refused' ? CODES[applied.reason] : CODES[applied.kind];
}

/** Returns the outcome that an entry has unless its batch records an exception. */
export function usualOutcome(slot: number, entry: Entry | UnknownEntry): Applied {
  switch (entry.kind) {
    case 'no-op':
    case 'decree':
      return { kind: entry.kind };
    case 'open-session':
      return { kind: 'opened', session: slot };
    case 'command':
      return { kind: 'applied' };
    case 'unknown':
      assert(false, 'R11', () => `slot ${slot} was stored with the unknown kind ${entry.number}`);
  }
}

/** True if the outcome must be stored because it does not follow from the entry alone. */
export function isUnusual(slot: number, applied: Applied): boolean {
  return (
    applied.kind === 'duplicate' ||
    applied.kind === 'refused' ||
    (applied.kind === 'opened' && applied.session !== slot)
  );
}

/** Encodes the part of a record that precedes the batch's bytes. Those may be large, so only `seal` copies them. */
export function encodeRecordHead(ballot: Ballot, batch: Batch, exceptions: ReadonlyMap<number, Applied>): Uint8Array {
  const to = new ByteWriter();
  to.varint(ballot.round).varint(ballot.proposer).hex(ballot.incarnation).varint(ballot.kind).varint(batch.count);
  to.varint(exceptions.size);
  for (const [position, applied] of exceptions) {
    to.varint(position).varint(outcomeCode(applied));
    if (applied.kind === 'duplicate') to.varint(applied.slot);
    if (applied.kind === 'opened') to.varint(applied.session);
  }
  return to.done();
}

/** Throws INVALID_ARGUMENT for a damaged record. */
export function decodeRecord(first: number, bytes: Uint8Array): StoredBatch {
  const from = new ByteReader(bytes, `the record of slot ${first}`);
  // `Rows` returns an empty value (`DAMAGED`) for a row whose checksum is wrong.
  if (bytes.length === 0) throw from.fault('has a wrong checksum');
  const round = from.varint();
  const proposer = from.varint();
  const incarnation = from.hex(8);
  const kind = from.varint() === FAST ? FAST : CLASSIC;
  const count = from.varint();
  const exceptions = new Map<number, Applied>();
  for (let left = from.varint(); left > 0; left--) exceptions.set(from.varint(), exception(from));
  return { first, ballot: { round, proposer, incarnation, kind }, batch: Batch.from(from.rest(), count), exceptions };
}

function exception(from: ByteReader): Applied {
  const code = from.varint();
  if (code === CODES.duplicate) return { kind: 'duplicate', slot: from.varint() };
  if (code === CODES.opened) return { kind: 'opened', session: from.varint() };
  const reason = REFUSALS.get(code);
  if (reason === undefined) throw from.fault(`holds the outcome ${code}, which is none`);
  return { kind: 'refused', reason };
}
