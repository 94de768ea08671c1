/**
 * Checks the traces of all nodes against what the simulator and the oracle saw. Every traced action must have happened,
 * and every action must be traced or counted as dropped. Events and actions not yet collected when a node crashes are
 * ignored.
 */
import { formatBallot, type Ballot } from '#shared/paxos/ballot.ts';
import type { ToAcceptor } from '#shared/paxos/messages.ts';
import type { Note } from '#shared/paxos/notes.ts';
import type { Outgoing } from '../../services/acceptor/node.ts';
import { Tracer, type TraceQueue } from '#shared/trace/tracer.ts';
import type { AnyTraceEvent } from '#shared/wire/codec/trace.ts';
import type { Oracle } from './oracle.ts';

interface Followed {
  readonly tracer: Tracer;
  readonly queue: TraceQueue;
  /** The node's actions since the last drain. */
  actions: string[];
}

/** The observed actions and the traced events of one node, over all its starts. */
interface Account {
  readonly done: Map<string, number>;
  readonly events: AnyTraceEvent[];
  dropped: number;
}

type Tamper = (name: string, events: AnyTraceEvent[]) => AnyTraceEvent[];

/** The interface through which a run reports to a trace checker or a recorder. */
export type Watch = Omit<TraceWatch, 'count'>;

export class TraceWatch {
  readonly #queueEvents: number;
  readonly #followed = new Map<string, Followed>();
  readonly #accounts = new Map<string, Account>();
  /** Alters a node's events, so that tests can verify that the checker notices. */
  readonly #tamper: Tamper;

  constructor(queueEvents: number, tamper: Tamper = (_name, events) => events) {
    this.#queueEvents = queueEvents;
    this.#tamper = tamper;
  }

  /** The numbers of collected and of dropped events. */
  get count(): { readonly events: number; readonly dropped: number } {
    const all = [...this.#accounts.values()];
    return {
      events: all.reduce((sum, { events }) => sum + events.length, 0),
      dropped: all.reduce((sum, { dropped }) => sum + dropped, 0),
    };
  }

  /** Creates the tracer for a node that starts, with one unfiltered queue for its events. */
  begin(name: string, now: () => number): Tracer {
    const tracer = new Tracer(now);
    const filter = { log: undefined, proposal: undefined, queueEvents: this.#queueEvents, values: false, idle: true };
    this.#followed.set(name, { tracer, queue: tracer.follow(filter), actions: [] });
    return tracer;
  }

  /** Collects the node's queued events, and its actions since the last drain. */
  drain(name: string): void {
    const followed = this.#followed.get(name);
    if (followed === undefined) return;
    const account = this.#account(name);
    const { queue, tracer } = followed;
    for (const action of followed.actions) account.done.set(action, (account.done.get(action) ?? 0) + 1);
    followed.actions = [];
    account.events.push(...this.#tamper(name, queue.take(Infinity)));
    account.dropped += queue.dropped;
    tracer.unfollow(queue);
    this.#followed.set(name, { tracer, queue: tracer.follow(queue.filter), actions: [] });
  }

  crash(name: string): void {
    this.#followed.delete(name);
  }

  // ── what was done ────────────────────────────────────────────────────────────────────────────────────────────────────

  toAcceptor(name: string, to: number | undefined, message: ToAcceptor): void {
    const peer = to === undefined ? 0 : to + 1;
    if (message.kind === 'prepare')
      this.#did(name, `sent ${message.ask ? 'ask' : 'prepare'} ${at(message)} ${message.from} to ${peer}`);
    else if (message.kind === 'accept')
      this.#did(name, `sent accept ${at(message)} ${message.first}+${message.batch.count} to ${peer}`);
  }

  left(name: string, effect: Outgoing): void {
    if (effect.kind === 'reply') {
      const { message } = effect;
      const to = `to ${effect.to.replace('proposer-', '')}`;
      if (message.kind === 'accepted')
        this.#did(name, `sent accepted ${at(message)} ${message.first}+${message.count} ${to}`);
      else if (message.kind === 'promised') this.#did(name, `sent promise ${at(message)} ${message.from} ${to}`);
      else if (message.kind === 'rejected') this.#did(name, `sent reject ${at(message)} ${message.reason} ${to}`);
    } else if (effect.kind === 'publish')
      this.#did(name, `sent votes ${at(effect.votes)} ${effect.votes.first}+${effect.votes.count} to 0`);
  }

  noted(name: string, note: Note): void {
    if (note.kind === 'promised') this.#did(name, `promised ${at(note)}`);
    else if (note.kind === 'voted' || note.kind === 'learned')
      this.#did(name, `${note.kind} ${at(note)} ${note.first}+${note.count}`);
    else if (note.kind === 'leader') this.#did(name, `leader ${note.change} ${at(note)}`);
    else if (note.kind === 'quorum' && note.first !== undefined)
      this.#did(name, `chosen ${at(note)} ${note.first}+${String(note.count)}`);
  }

  // ── the judgement ────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Returns all mismatches between traces and actions; empty if there are none. */
  judge(oracle: Oracle): string[] {
    const wrong: string[] = [];
    for (const name of this.#followed.keys()) this.drain(name);
    for (const [name, { done, events, dropped }] of this.#accounts) {
      const left = new Map(done);
      for (const event of events) {
        const action = describeAction(event);
        if (action === undefined) continue;
        const times = left.get(action) ?? 0;
        if (times === 0) wrong.push(`${name} traced what it did not do: ${action}`);
        else left.set(action, times - 1);
        const against = contradiction(name, event, oracle);
        if (against !== undefined) wrong.push(against);
      }
      const missing = [...left].filter(([, times]) => times > 0);
      const count = missing.reduce((sum, [, times]) => sum + times, 0);
      if (count > dropped)
        wrong.push(
          `${name} did ${count} things that are not in its trace, which counts ${dropped} dropped: ${String(missing[0]?.[0])}`,
        );
    }
    return wrong;
  }

  #did(name: string, action: string): void {
    this.#followed.get(name)?.actions.push(action);
  }

  #account(name: string): Account {
    let account = this.#accounts.get(name);
    if (account === undefined) this.#accounts.set(name, (account = { done: new Map(), events: [], dropped: 0 }));
    return account;
  }
}

function at({ log, ballot }: { readonly log: string; readonly ballot: Ballot }): string {
  return `${log} ${formatBallot(ballot)}`;
}

/**
 * Describes a trace event in the format that `#did` gets for actions. Returns undefined for events that have no
 * observed counterpart.
 */
function describeAction(event: AnyTraceEvent): string | undefined {
  const { kind, message, log, ballot, first, count, word, peer } = event;
  if (ballot === undefined) return undefined;
  const where = `${log} ${formatBallot(ballot)}`;
  const slots = `${String(first)}+${count}`;
  const to = `to ${String(peer?.id)}`;
  if (kind === 'sent') {
    if (message === 'ask' || message === 'prepare' || message === 'promise')
      return `sent ${message} ${where} ${String(first)} ${to}`;
    if (message === 'accept' || message === 'accepted') return `sent ${message} ${where} ${slots} ${to}`;
    // Peer 0 means a broadcast. Votes resent at one learner's request have a single receiver and are not compared.
    if (message === 'votes' && peer?.id === 0) return `sent votes ${where} ${slots} ${to}`;
    return message === 'reject' ? `sent reject ${where} ${word} ${to}` : undefined;
  }
  if (kind === 'promised') return `promised ${where}`;
  if (kind === 'leader') return `leader ${word} ${where}`;
  return kind === 'voted' || kind === 'learned' || kind === 'chosen' ? `${kind} ${where} ${slots}` : undefined;
}

/**
 * Checks a traced vote or choice against the votes that the oracle saw, and describes the contradiction if there is
 * one.
 */
function contradiction(name: string, event: AnyTraceEvent, oracle: Oracle): string | undefined {
  const { kind, message, log, ballot, first = 0, count } = event;
  if (ballot === undefined) return undefined;
  for (let slot = first; slot < first + count; slot++) {
    const where = `slot ${slot} of ${log} at ${formatBallot(ballot)}`;
    if ((kind === 'learned' || kind === 'chosen') && oracle.chosenAt(log, slot) === undefined)
      return `${name} traced that ${where} is ${kind}, and nothing is chosen there`;
    const isVote = kind === 'sent' && (message === 'accepted' || message === 'votes');
    const bit = 1 << (Number(name.replace('acceptor-', '')) - 1);
    if (isVote && (oracle.votersOf(log, slot, ballot) & bit) === 0)
      return `${name} traced a vote in ${where} that the oracle never saw`;
  }
  return undefined;
}
