/** Encodes and decodes a proposal's progress events, which are sent to clients and between proposers. */
import type { Progress } from '#shared/paxos/peers.ts';
import type * as wire from '../gen/synod/v1/proposer.ts';
import { ProgressKind } from '../gen/synod/v1/proposer.ts';
import { member, readBallot, refuse, whole, writeBallot } from './fields.ts';

const KINDS = {
  forwarded: ProgressKind.PROGRESS_KIND_FORWARDED,
  promised: ProgressKind.PROGRESS_KIND_PROMISED,
  accepted: ProgressKind.PROGRESS_KIND_ACCEPTED,
  untold: ProgressKind.PROGRESS_KIND_UNTOLD,
} as const;

/**
 * `nameOf` maps an acceptor's index in the configuration to the number that the receiver knows it by. `sequence`
 * identifies the proposal on a stream.
 */
export function writeProgress(progress: Progress, nameOf: (position: number) => number, sequence = 0): wire.Progress {
  const kind = KINDS[progress.kind];
  const none = { sequence, kind, member: 0, ballot: undefined, slot: undefined };
  if (progress.kind === 'untold') return none;
  if (progress.kind === 'forwarded') return { ...none, member: progress.to };
  const about = { ...none, member: nameOf(progress.acceptor), ballot: writeBallot(progress.ballot) };
  return progress.kind === 'accepted' ? { ...about, slot: progress.slot } : about;
}

/** The inverse of `writeProgress`. Throws INVALID_ARGUMENT. */
export function readProgress(m: wire.Progress, positionOf: (name: number) => number): Progress {
  switch (m.kind) {
    case ProgressKind.PROGRESS_KIND_FORWARDED:
      return { kind: 'forwarded', to: member(m.member, 'progress.member') };
    case ProgressKind.PROGRESS_KIND_PROMISED:
      return { kind: 'promised', acceptor: positionOf(m.member), ballot: readBallot(m.ballot, 'progress.ballot') };
    case ProgressKind.PROGRESS_KIND_ACCEPTED: {
      const ballot = readBallot(m.ballot, 'progress.ballot');
      return { kind: 'accepted', acceptor: positionOf(m.member), ballot, slot: whole(m.slot ?? 0, 'progress.slot') };
    }
    case ProgressKind.PROGRESS_KIND_UNTOLD:
      return { kind: 'untold' };
    default:
      return refuse(`progress.kind is ${String(m.kind)}, which is not known here`);
  }
}
