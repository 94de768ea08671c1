/** The trace of a proposer: proposals and their answers, both phases as it sees them, and changes of leadership. */
import type { Batch } from '#shared/base/batch.ts';
import { readEntryId } from '#shared/machine/entry.ts';
import type { FromAcceptor, ToAcceptor } from '#shared/paxos/messages.ts';
import { answerAt, eachRange } from '#shared/paxos/peers.ts';
import type { Answer, PeerMessage } from '#shared/paxos/peers.ts';
import type { ProposerEvent } from '#shared/paxos/proposer/proposer.ts';
import type { Proposal, ProposerEffect } from '#shared/paxos/proposer/context.ts';
import type { ProposalId, TraceMember } from '#shared/wire/codec/trace.ts';
import { answerDraft, recordMessage } from '#shared/trace/messages.ts';
import { isOpening } from '#shared/machine/entry.ts';
import { decodeProposalId } from '#shared/trace/proposal-match.ts';
import { ACCEPTORS, acceptorAt, proposer, recordNote } from '#shared/trace/role-trace.ts';
import type { MachineTrace } from '#shared/trace/role-trace.ts';
import type { TraceDraft, Tracer } from '#shared/trace/tracer.ts';

/** Maximum number of forwarded proposals whose log name is remembered. The peer's answer does not include the name. */
const FORWARDED_MAX = 20_000;

/** What is recorded of a proposal. */
interface Subject {
  readonly log: string;
  readonly count: number;
  /** The id of the first entry, if ids are traced. Each entry then gets its own events. */
  readonly id: ProposalId | undefined;
}

export class ProposerTrace implements MachineTrace<ProposerEvent, ProposerEffect> {
  readonly tracer: Tracer;
  /** The ids of the acceptors, by position. They change with the configuration. */
  acceptors: readonly number[];
  #cause = 0;
  /** The forwarded proposals, keyed by the message id that the peer's answer will carry. */
  readonly #forwarded = new Map<number, Subject>();

  constructor(tracer: Tracer, acceptors: readonly number[]) {
    this.tracer = tracer;
    this.acceptors = acceptors;
  }

  event(event: ProposerEvent): void {
    this.#cause = 0;
    if (event.kind === 'propose') this.#propose(event);
    else if (event.kind === 'acceptor') this.#received(acceptorAt(this.acceptors, event.from), event.message);
    else if (event.kind === 'peer' && event.isMadeHere !== true) this.#received(proposer(event.from), event.message);
    else if (event.kind === 'turn') this.tracer.endTurn();
  }

  effect(effect: ProposerEffect): void {
    switch (effect.kind) {
      case 'ended':
        return this.#ended(effect.proposal, effect.answer);
      case 'to-acceptor': {
        const { to, message } = effect;
        return this.#sent(to === undefined ? ACCEPTORS : acceptorAt(this.acceptors, to), message);
      }
      case 'to-peer':
        // The answer to a forwarded proposal does not name its log, so it is recorded from the `ended` effect instead.
        if (effect.message.kind !== 'forwarded') this.#sent(proposer(effect.to), effect.message);
        return;
      case 'note':
        return recordNote(this.tracer, effect.note, { cause: this.#cause });
      default:
        return;
    }
  }

  /** Adds an answer to the recent history (`Recent`), which is kept even when nobody follows the trace. */
  remember({ log, entries, via, since }: Proposal, whole: Answer): void {
    const peer = via === undefined ? undefined : proposer(via.peer);
    const { recent } = this.tracer;
    eachRange(whole, entries.count, (answer, at, count) => {
      if (answer.kind === 'chosen')
        recent.answer(
          { kind: 'answered', log, first: answer.slot, count, word: 'chosen', peer, isRoleStep: true },
          since,
        );
      // A refusal is recorded only by the proposer that the client called.
      else if (via === undefined) {
        const { client, session, sequence } = readEntryId(entries.first);
        const proposal = client === '' ? undefined : { client, session, sequence: sequence + at };
        recent.addStep({ ...answerDraft(answer), kind: 'answered', log, count, proposal, isRoleStep: true }, since);
      }
    });
  }

  #propose(event: ProposerEvent & { kind: 'propose' }): void {
    const { newest } = this.tracer;
    const { log, count, id } = this.#subjectOf(event, event.protocol);
    const word = isOpening(event.entries.first) ? 'session' : event.protocol;
    const isOneMore = newest?.kind === 'proposed' && newest.log === log && newest.word === 'multi' && word === 'multi';
    if (id === undefined && isOneMore) newest.count += count;
    else
      for (const proposal of idsFrom(id, count))
        this.#cause = this.tracer.record({
          kind: 'proposed',
          log,
          count: id === undefined ? count : 1,
          proposal,
          word,
        });
  }

  /**
   * Describes a proposal for the trace. For Multi-Paxos, the id is decoded only if a follower needs it, because that
   * costs more than the rest of the event.
   */
  #subjectOf({ log, entries }: { log: string; entries: Batch }, protocol: Proposal['protocol'] = 'multi'): Subject {
    const id = this.tracer.wants.ids || protocol !== 'multi' ? decodeProposalId(entries.first) : undefined;
    return { log, count: entries.count, id };
  }

  #ended(ended: Proposal, whole: Answer): void {
    const { log, protocol, via } = ended;
    eachAnswer(this.#subjectOf(ended, protocol), whole, (answer, count, proposal) => {
      const { newest } = this.tracer;
      const draft = { log, proposal, cause: this.#cause, ...answerDraft(answer, count) };
      const isNext =
        newest?.kind === 'answered' && newest.log === log && Number(newest.first) + newest.count === draft.first;
      if (via !== undefined)
        this.tracer.record({ ...draft, kind: 'sent', message: 'forwarded', peer: proposer(via.peer), number: via.id });
      else if (proposal === undefined && isNext) newest.count += count;
      else if (answer.kind === 'chosen' && protocol === 'fast')
        this.tracer.record({ ...draft, kind: 'answered', why: answer.path ?? 'classic' });
      else this.tracer.record({ ...draft, kind: 'answered' });
    });
  }

  #sent(peer: TraceMember, message: ToAcceptor | PeerMessage): void {
    const cause = this.#cause;
    if (message.kind !== 'forward') return void recordMessage(this.tracer, 'sent', peer, message, { cause });
    const subject = this.#subjectOf(message);
    for (const proposal of idsFrom(subject.id, subject.count))
      recordMessage(this.tracer, 'sent', peer, message, { cause, proposal });
    this.#forwarded.set(message.id, subject);
    if (this.#forwarded.size <= FORWARDED_MAX) return;
    const [oldest = 0] = this.#forwarded.keys();
    this.#forwarded.delete(oldest);
  }

  #received(peer: TraceMember, message: FromAcceptor | PeerMessage): void {
    const record = (what: typeof message, more?: Partial<TraceDraft>): void => {
      this.#cause = recordMessage(this.tracer, 'received', peer, what, more);
    };
    if (message.kind === 'forward') {
      const { id, count } = this.#subjectOf(message);
      for (const proposal of idsFrom(id, count)) record(message, { proposal });
      return;
    }
    const subject = message.kind === 'forwarded' ? this.#forwarded.get(message.id) : undefined;
    if (message.kind !== 'forwarded' || subject === undefined) return record(message);
    eachAnswer(subject, message.answer, (answer, count, proposal) => {
      record({ ...message, answer }, { log: subject.log, proposal, ...answerDraft(answer, count) });
    });
  }
}

/**
 * Returns the id of each of a proposal's entries. Without an id, returns a single undefined that stands for all
 * entries.
 */
function idsFrom(id: ProposalId | undefined, count: number): (ProposalId | undefined)[] {
  return id === undefined ? [id] : Array.from({ length: count }, (_, at) => ({ ...id, sequence: id.sequence + at }));
}

function eachAnswer(
  { id, count }: Subject,
  whole: Answer,
  visit: (answer: Answer, count: number, id: ProposalId | undefined) => void,
): void {
  if (id === undefined) eachRange(whole, count, (answer, _, length) => visit(answer, length, undefined));
  else idsFrom(id, count).forEach((each, at) => visit(answerAt(whole, at), 1, each));
}
