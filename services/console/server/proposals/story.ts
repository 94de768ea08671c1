/** What is known of one proposal, or of those that a leader sent together. */
import { memberShort } from '../../../../shared/client/trace.ts';
import type { ProposalId, Traced, TraceMember } from '../../../../shared/client/trace.ts';
import { formatBallot } from '../../../../shared/paxos/ballot.ts';
import type { Ballot } from '../../../../shared/paxos/ballot.ts';
import type { Sending } from '../../../../shared/ops/history.ts';
import { stepOf } from '../../../../shared/ops/trace/words.ts';
import type { StepKind } from '../../../../shared/ops/trace/words.ts';
import type { Outcome } from '../../api/proposals.ts';
import type { Role } from '../../api/protocol.ts';

/** Limit for the steps of one story, and of one phase 1. */
const STEPS_MAX = 120;

/** Events by their step. A message that is sent again is the same step. */
export class Steps extends Map<string, Traced> {
  isCut = false;

  /** `of`: tells steps of one kind at one member apart; default: the ballot. */
  add(event: Traced, of = event.ballot === undefined ? '' : formatBallot(event.ballot)): void {
    const kind = stepOf(event);
    // Only a damaged recording has such an event here.
    if (kind === undefined) return;
    const key = stepKey(event.member, kind, of, event.kind === 'received' ? event.peer : undefined);
    if (this.has(key)) return;
    if (this.size < STEPS_MAX) this.set(key, event);
    else this.isCut = true;
  }
}

function stepKey(member: TraceMember, kind: StepKind | undefined, of: string, from?: TraceMember): string {
  return [memberShort(member), kind, of, from === undefined ? '' : memberShort(from)].join(' ');
}

/** A proposer's record, with the proposal that it is about. */
export interface Recorded extends Sending {
  readonly log: string;
  readonly id: ProposalId;
  readonly isSession: boolean;
}

export interface Story {
  /** Counted from 1, in the order in which stories were first seen. */
  readonly number: number;
  readonly log: string;
  /** The slots [first, first + count); without a slot, `count` proposals. */
  readonly first: number | undefined;
  readonly count: number;
  readonly atMs: number;
  readonly steps: Steps;
  /** The phases 1 that it waited for. */
  readonly rounds: Steps[];
  readonly records: Recorded[];
  isChosen: boolean;
  /** Events were dropped, or nobody followed, while it went on. */
  hasGap: boolean;
  /** A higher ballot has taken some of its slots. Those have other stories then, so this one is not found by its slots. */
  isOvertaken?: boolean;
  /** It waited without a slot, and got one there. */
  movedTo?: Story;
}

export function eventsOf({ rounds, steps }: Story): Traced[] {
  return [...rounds.flatMap((round) => [...round.values()]), ...steps.values()];
}

export function find({ steps }: Story, isWanted: (event: Traced) => boolean): Traced | undefined {
  for (const event of steps.values()) if (isWanted(event)) return event;
  return undefined;
}

/** The record of the proposer that the client asked, or else the leader's. */
export function recordOf({ records }: Story): Recorded | undefined {
  return records.find(({ forwardedBy }) => forwardedBy === null) ?? records[0];
}

export function refusalOf(story: Story): Traced | undefined {
  return find(story, ({ kind, word }) => kind === 'answered' && word === 'refused');
}

/** The ballot at which it was sent. Undefined if that was not seen, or for a recovery, which goes on at a higher ballot. */
export function ballotOf(story: Story): Ballot | undefined {
  if (find(story, ({ kind }) => kind === 'collision' || kind === 'recovering') !== undefined) return undefined;
  return find(story, ({ kind, message }) => kind === 'sent' && message === 'accept')?.ballot;
}

/** Whether steps may be missing: events were dropped, or nobody saw how it began. */
export function isPartial(story: Story): boolean {
  if (story.hasGap || story.steps.isCut) return true;
  if (story.first === undefined) return story.steps.size === 0;
  return find(story, ({ kind, message }) => kind === 'sent' && message === 'accept') === undefined;
}

export function outcomeOf(story: Story): Outcome {
  if (story.isChosen) return 'chosen';
  const record = recordOf(story);
  if (record !== undefined) return record.outcome === 'none' ? 'refused' : 'unknown';
  const refusal = refusalOf(story);
  if (refusal !== undefined) return refusal.outcome === 'none' ? 'refused' : 'unknown';
  return story.isOvertaken === true || isPartial(story) ? 'unknown' : 'waiting';
}

/** From arrival to answer in milliseconds, both on the clock of the proposer that was asked. Of several, the longest. */
export function tookOf(story: Story): number | undefined {
  const asked = story.records.filter(({ forwardedBy }) => forwardedBy === null);
  if (asked.length > 0) return Math.max(...asked.map(({ ms }) => ms));
  const start = find(story, ({ kind }) => kind === 'proposed');
  const end = find(story, ({ kind, member }) => kind === 'answered' && member.id === start?.member.id);
  return start === undefined || end === undefined ? undefined : end.atMs - start.atMs;
}

export function idsOf(story: Story): ProposalId[] {
  return [...story.records.map(({ id }) => id), ...[...story.steps.values()].flatMap(({ proposal }) => proposal ?? [])];
}

/** No client reports events. */
export function roleOf({ role }: TraceMember): Role {
  return role as Role;
}

export function sameMember(a: TraceMember, b: TraceMember): boolean {
  return a.role === b.role && a.id === b.id;
}
