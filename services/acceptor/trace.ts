/**
 * Records an acceptor's trace: the messages received, the state machine's decisions, and the messages sent after each
 * sync (R3).
 */
import { Fifo } from '#shared/base/fifo.ts';
import type { AcceptorEvent } from '#shared/paxos/acceptor/acceptor.ts';
import { BALLOT_ZERO, isFast } from '#shared/paxos/ballot.ts';
import type { Note } from '#shared/paxos/notes.ts';
import type { TraceMember } from '#shared/wire/codec/trace.ts';
import type { Outgoing } from '#shared/paxos/acceptor/types.ts';
import { firstValue, recordMessage } from '#shared/trace/messages.ts';
import { LEARNERS, proposer, recordNote } from '#shared/trace/role-trace.ts';
import type { TraceDraft, Tracer } from '#shared/trace/tracer.ts';

/** Maximum size of `#askers`. It can be small, because a reply follows soon after its request. */
const ASKERS_MAX = 256;

export class AcceptorTrace {
  readonly tracer: Tracer;
  readonly #learnerOf: (token: string) => number | undefined;
  /**
   * The proposer id for each recent token, in LRU order. It is needed because a fast ballot does not identify the
   * proposer that uses it.
   */
  readonly #askers = new Map<string, number>();
  /** The sender of the Accept that is being handled, and the value in it. */
  #asked: Pick<TraceDraft, 'peer' | 'value'> = {};
  #cause = 0;
  /** Notes of votes and promises that are not durable yet. */
  readonly #unsynced = new Fifo<{ readonly note: Note; readonly position: number; readonly since: number }>();

  /** `learnerOf`: returns the learner that a token stands for. */
  constructor(tracer: Tracer, learnerOf: (token: string) => number | undefined) {
    this.tracer = tracer;
    this.#learnerOf = learnerOf;
  }

  get isOn(): boolean {
    return this.tracer.isOn;
  }

  /**
   * The trace id of the event being handled, to be recorded as the cause of later events. 0 while nobody follows the
   * trace.
   */
  get cause(): number {
    return this.tracer.isOn ? this.#cause : 0;
  }

  event(event: AcceptorEvent): void {
    this.#cause = 0;
    this.#asked = {};
    if (event.kind === 'proposer') {
      const { from, owner, message } = event;
      const peer = proposer(owner.proposer);
      this.#rememberAsker(from, owner.proposer);
      if (message.kind === 'accept') this.#asked = { peer, value: firstValue(this.tracer, message.batch) };
      this.#cause = recordMessage(this.tracer, 'received', peer, message);
    } else if (event.kind === 'learner')
      this.#cause = recordMessage(this.tracer, 'received', this.#learner(event.from), event.message);
    else if (event.kind === 'proposer-gone')
      this.tracer.record({ kind: 'peer', peer: proposer(event.owner.proposer), word: 'gone' });
  }

  note(note: Note): void {
    const isOfNobody = (note.kind === 'voted' || note.kind === 'rejected') && isFast(note.ballot);
    recordNote(this.tracer, note, { ...(isOfNobody ? this.#asked : {}), cause: this.#cause });
  }

  /**
   * Adds a note to the recent history, which is recorded even if nobody follows the trace. A vote or promise is added
   * only once the journal is durable up to `position`.
   */
  remember(note: Note, position: number, since: number): void {
    if (note.kind === 'voted' || note.kind === 'promised') this.#unsynced.push({ note, position, since });
    else this.tracer.recent.note(note);
  }

  /** Records an outgoing message. `cause` is the value that `this.cause` had when the message was produced. */
  sent(outgoing: Outgoing, cause: number): void {
    if (outgoing.kind === 'reply') {
      const { to, message } = outgoing;
      // A promise at ballot zero is a page of a state transfer to another acceptor, not a reply to a proposer. Do not
      // trace it.
      if (message.ballot === BALLOT_ZERO && message.kind === 'promised') return;
      // A proposer can be sent a message that it did not request. Its token may then be unknown, but the ballot is its
      // own.
      const peer = proposer(this.#askers.get(to) ?? message.ballot.proposer);
      recordMessage(this.tracer, 'sent', peer, message, { cause });
    } else if (outgoing.kind === 'publish') recordMessage(this.tracer, 'sent', LEARNERS, outgoing.votes, { cause });
    // Skip a reply whose stream has ended. It is dropped, and would otherwise be traced as a message to all learners.
    else if (outgoing.kind === 'reply-learner' && this.#learnerOf(outgoing.to) !== undefined)
      recordMessage(this.tracer, 'sent', this.#learner(outgoing.to), outgoing.message, { cause });
  }

  /** Records that a sync made `count` more entries durable, up to `position`. */
  synced(position: number, count: number): void {
    if (this.isOn) this.tracer.record({ kind: 'synced', first: position, count });
    for (
      let next = this.#unsynced.peek();
      next !== undefined && next.position <= position;
      next = this.#unsynced.peek()
    ) {
      this.#unsynced.shift();
      this.tracer.recent.note(next.note, next.since);
    }
  }

  #rememberAsker(token: string, id: number): void {
    this.#askers.delete(token);
    this.#askers.set(token, id);
    if (this.#askers.size <= ASKERS_MAX) return;
    const [oldest = ''] = this.#askers.keys();
    this.#askers.delete(oldest);
  }

  #learner(token: string): TraceMember {
    const id = this.#learnerOf(token);
    return id === undefined ? LEARNERS : { role: 'learner', id };
  }
}
