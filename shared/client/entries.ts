/** Entries of learners and the progress of proposals, as programs see them. */
import { SynodError } from '../base/errors.ts';
import type { Progress as Told } from '../paxos/peers.ts';
import { readBallot } from '../wire/codec/fields.ts';
import { readProgress } from '../wire/codec/progress.ts';
import type { Progress as WireProgress } from '../wire/gen/synod/v1/proposer.ts';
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

/** Undefined for progress that this version does not know. It is only informative, so it can be skipped. */
export function readKnownProgress(wire: WireProgress): Told | undefined {
  try {
    return readProgress(wire, (acceptor) => acceptor);
  } catch (error) {
    if (error instanceof SynodError) return undefined;
    throw error;
  }
}
