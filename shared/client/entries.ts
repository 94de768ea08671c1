/** Converts log entries and progress events from their wire form to the client's public types. */
import { SynodError } from '#shared/base/errors.ts';
import type { Progress as Told } from '#shared/paxos/peers.ts';
import { readBallot } from '#shared/wire/codec/fields.ts';
import { readProgress } from '#shared/wire/codec/progress.ts';
import type { Progress as WireProgress } from '#shared/wire/gen/synod/v1/proposer.ts';
import type { LearnedEntry } from '#shared/wire/gen/synod/v1/learner.ts';
import { textOf } from './store/requests.ts';
import type { Entry, EntryEffect, EntryKind } from './types.ts';

const KINDS: readonly (EntryKind | undefined)[] = [undefined, 'no-op', 'session', 'proposal', 'decree'];
const EFFECTS: readonly (EntryEffect | undefined)[] = [undefined, 'applied', 'duplicate', 'refused', 'none'];

/** Provides the `text` of an entry as a getter, so that a value is decoded only on demand. */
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

/**
 * Decodes a progress event. Returns undefined for one that this version does not know, which is safe to skip because
 * progress is only informative.
 */
export function readKnownProgress(wire: WireProgress): Told | undefined {
  try {
    return readProgress(wire, (acceptor) => acceptor);
  } catch (error) {
    if (error instanceof SynodError) return undefined;
    throw error;
  }
}
