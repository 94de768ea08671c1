/** Entries of learners, as programs see them. */
import { readBallot } from '../wire/codec/fields.ts';
import type { LearnedEntry } from '../wire/gen/synod/v1/learner.ts';
import { textOf } from './store/requests.ts';
import type { Entry, EntryEffect, EntryKind } from './types.ts';

const KINDS: readonly (EntryKind | undefined)[] = [undefined, 'no-op', 'session', 'proposal', 'decree'];
const EFFECTS: readonly (EntryEffect | undefined)[] = [undefined, 'applied', 'duplicate', 'refused', 'none'];

/** A value is decoded only if somebody asks for its text. */
class WithText {
  declare readonly value: Uint8Array;

  get text(): string {
    return textOf(this.value);
  }
}

export function readEntry(entry: LearnedEntry): Entry {
  return Object.assign(new WithText(), {
    slot: entry.slot,
    kind: KINDS[entry.kind] ?? 'no-op',
    effect: EFFECTS[entry.effect] ?? 'none',
    value: entry.payload,
    ballot: entry.ballot === undefined ? undefined : readBallot(entry.ballot, 'ballot'),
    client: Buffer.from(entry.client).toString('hex'),
    session: entry.session,
    sequence: entry.sequence,
  });
}
