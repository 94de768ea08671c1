/** The trace of a proposer: proposals and their answers, both phases as it sees them, and changes of leadership. */
import type { FromAcceptor, ToAcceptor } from '../../shared/paxos/messages.ts';
import type { Answer, PeerMessage } from '../../shared/paxos/peers.ts';
import type { ProposerEvent } from '../../shared/paxos/proposer/proposer.ts';
import type { Proposal, ProposerEffect } from '../../shared/paxos/proposer/context.ts';
import type { ProposalId, TraceMember } from '../../shared/wire/codec/trace.ts';
import { answerDraft, recordMessage } from '../../shared/trace/messages.ts';
import { isOpening, proposalOf } from '../../shared/trace/proposal-match.ts';
import { ACCEPTORS, acceptorAt, proposer, recordNote } from '../../shared/trace/role-trace.ts';
import type { MachineTrace } from '../../shared/trace/role-trace.ts';
import type { TraceDraft, Tracer } from '../../shared/trace/tracer.ts';

/** Limit for forwarded proposals whose log is kept, because their answers do not name it. */
const FORWARDED_MAX = 20_000;

export class ProposerTrace implements MachineTrace<ProposerEvent, ProposerEffect> {
  readonly tracer: Tracer;
  /** The ids of the acceptors, by position. They change with the configuration. */
  acceptors: readonly number[];
  #cause = 0;
  /** The proposals that peers have now, by the number that their answer will carry. */
  readonly #forwarded = new Map<number, Pick<TraceDraft, 'log' | 'proposal'>>();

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
        // What answers a forwarded proposal is recorded when that has ended, because the message does not name its log.
        if (effect.message.kind !== 'forwarded') this.#sent(proposer(effect.to), effect.message);
        return;
      case 'note':
        return recordNote(this.tracer, effect.note, { cause: this.#cause });
      default:
        return;
    }
  }

  #propose({ log, entry, protocol }: ProposerEvent & { kind: 'propose' }): void {
    const { newest } = this.tracer;
    const proposal = this.#idOf(entry, protocol);
    const word = isOpening(entry) ? 'session' : protocol;
    const isOneMore = newest?.kind === 'proposed' && newest.log === log && newest.word === 'multi' && word === 'multi';
    if (proposal === undefined && isOneMore) newest.count++;
    else this.#cause = this.tracer.record({ kind: 'proposed', log, count: 1, proposal, word });
  }

  /** The id of a proposal, if it is to be shown: reading it costs more than the rest of the event. */
  #idOf(entry: Uint8Array, protocol: Proposal['protocol']): ProposalId | undefined {
    return this.tracer.wants.ids || protocol !== 'multi' ? proposalOf(entry) : undefined;
  }

  #ended({ log, entry, protocol, via }: Proposal, answer: Answer): void {
    const { newest } = this.tracer;
    const proposal = this.#idOf(entry, protocol);
    const draft = { log, proposal, cause: this.#cause, ...answerDraft(answer) };
    if (via !== undefined) {
      const peer = proposer(via.peer);
      this.tracer.record({ ...draft, kind: 'sent', message: 'forwarded', peer, number: via.id });
      return;
    }
    const isNext =
      newest?.kind === 'answered' && newest.log === log && Number(newest.first) + newest.count === draft.first;
    if (proposal === undefined && isNext) newest.count++;
    else if (answer.kind === 'chosen' && protocol === 'fast')
      this.tracer.record({ ...draft, kind: 'answered', why: answer.path ?? 'classic' });
    else this.tracer.record({ ...draft, kind: 'answered' });
  }

  #sent(peer: TraceMember, message: ToAcceptor | PeerMessage): void {
    recordMessage(this.tracer, 'sent', peer, message, { cause: this.#cause });
    if (message.kind !== 'forward') return;
    const { id, log, entry } = message;
    this.#forwarded.set(id, { log, proposal: this.#idOf(entry, 'multi') });
    if (this.#forwarded.size <= FORWARDED_MAX) return;
    const [oldest = 0] = this.#forwarded.keys();
    this.#forwarded.delete(oldest);
  }

  #received(peer: TraceMember, message: FromAcceptor | PeerMessage): void {
    const whose = message.kind === 'forwarded' ? this.#forwarded.get(message.id) : undefined;
    this.#cause = recordMessage(this.tracer, 'received', peer, message, whose);
  }
}
