/** The trace of an acceptor: messages received, what the machine did with them, and what was sent once it was durable (R3). */
import { Fifo } from '../../shared/base/fifo.ts';
import type { AcceptorEvent } from '../../shared/paxos/acceptor/acceptor.ts';
import { BALLOT_ZERO, isFast } from '../../shared/paxos/ballot.ts';
import type { Note } from '../../shared/paxos/notes.ts';
import type { TraceMember } from '../../shared/wire/codec/trace.ts';
import type { Outgoing } from '../../shared/paxos/acceptor/types.ts';
import { firstValue, recordMessage } from '../../shared/trace/messages.ts';
import { LEARNERS, proposer, recordNote } from '../../shared/trace/role-trace.ts';
import type { TraceDraft, Tracer } from '../../shared/trace/tracer.ts';

/** Number of proposers' tokens that are kept; a reply follows soon. */
const ASKERS_MAX = 256;

export class AcceptorTrace {
  readonly tracer: Tracer;
  readonly #learnerOf: (token: string) => number | undefined;
  /** The proposer behind each token, the most recent one last. A fast ballot does not name its user. */
  readonly #askers = new Map<string, number>();
  /** The sender of the Accept that is being handled, and the value in it. */
  #asked: Pick<TraceDraft, 'peer' | 'value'> = {};
  #cause = 0;
  /** Votes and promises that wait for the disk. */
  readonly #unsynced = new Fifo<{ readonly note: Note; readonly position: number; readonly since: number }>();

  /** `learnerOf`: returns the learner that a token stands for. */
  constructor(tracer: Tracer, learnerOf: (token: string) => number | undefined) {
    this.tracer = tracer;
    this.#learnerOf = learnerOf;
  }

  get isOn(): boolean {
    return this.tracer.isOn;
  }

  /** The event that is being handled, as the cause of later ones. 0 while no one follows. */
  get cause(): number {
    return this.tracer.isOn ? this.#cause : 0;
  }

  event(event: AcceptorEvent): void {
    this.#cause = 0;
    this.#asked = {};
    if (event.kind === 'proposer') {
      const { from, owner, message } = event;
      const peer = proposer(owner.proposer);
      this.#heard(from, owner.proposer);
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

  /** For the recent past, whether or not anybody follows. A vote or a promise counts once the journal is durable up to `position`. */
  remember(note: Note, position: number, since: number): void {
    if (note.kind === 'voted' || note.kind === 'promised') this.#unsynced.push({ note, position, since });
    else this.tracer.recent.note(note);
  }

  /** A message is sent; `cause` is the value of `cause` when it was created. */
  sent(outgoing: Outgoing, cause: number): void {
    if (outgoing.kind === 'reply') {
      const { to, message } = outgoing;
      // Another acceptor has asked, to inherit the log.
      if (message.ballot === BALLOT_ZERO && message.kind === 'promised') return;
      // A proposer can receive this without having asked, because the ballot is its own.
      const peer = proposer(this.#askers.get(to) ?? message.ballot.proposer);
      recordMessage(this.tracer, 'sent', peer, message, { cause });
    } else if (outgoing.kind === 'publish') recordMessage(this.tracer, 'sent', LEARNERS, outgoing.votes, { cause });
    // An answer whose stream has ended is dropped, and must not look like a message to all learners.
    else if (outgoing.kind === 'reply-learner' && this.#learnerOf(outgoing.to) !== undefined)
      recordMessage(this.tracer, 'sent', this.#learner(outgoing.to), outgoing.message, { cause });
  }

  /** The journal is durable up to this position; `count` entries are new. */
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

  #heard(token: string, id: number): void {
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
