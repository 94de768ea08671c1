/**
 * Builds the rows of a message-sequence chart: one per local event, and one per received message. A message to several
 * members becomes a single row, unless something else happened to a later receiver in between.
 */
import { memberShort } from '#shared/client/trace.ts';
import type { Traced, TraceMember } from '#shared/client/trace.ts';
import { describeInChinese } from './zh.ts';
import { describe, partOf, shortBallot } from './words.ts';
import type { Part } from './words.ts';

export interface Row {
  readonly wallMs: number;
  /** The lane of the member where the event happened, or of the message's sender. */
  readonly from: string;
  /** The lanes of the message's receivers. Empty for a local event. */
  readonly to: string[];
  readonly text: string;
  /** The Chinese version of `text`. */
  readonly zh: string;
  readonly part: Part;
  readonly log: string;
  /** For an acceptor's promise, the id of the proposer that it was made to. */
  readonly promisedTo: number | undefined;
}

/** A row of a diagram. Several members that did or sent the same thing may share one. */
export interface Step extends Omit<Row, 'from' | 'to'> {
  readonly from: readonly string[];
  readonly to: readonly string[];
  /** The lanes of members that are cut off or dead. */
  readonly shaded: readonly string[];
}

export interface Scene {
  /** The caption above the scene's steps, if any. */
  readonly sentence?: string;
  readonly steps: readonly Step[];
}

interface Open {
  readonly row: Row;
  readonly send: Traced | undefined;
  readonly key: string;
}

/** How many of the newest rows are searched for one to merge a message into. */
const LOOK_BACK = 16;
/** The maximum number of remembered promises, one per acceptor and log. */
const PROMISES_MAX = 10_000;

/** Kinds of events that are shown only if the user asks for all events. */
const DETAIL: ReadonlySet<string> = new Set(['synced']);

export class Rows {
  readonly #all: boolean;
  #open: Open[] = [];
  readonly #promised = new Map<string, string>();

  constructor(all: boolean) {
    this.#all = all;
  }

  /** Adds an event. For a received message, `send` is its `sent` event, if the trace has it. */
  push(event: Traced, send: Traced | undefined): void {
    if (event.kind === 'sent' || (!this.#all && DETAIL.has(event.kind))) return;
    if (event.kind === 'received') this.#message(event, send);
    else this.#add(event, memberShort(event.member), [], this.#local(event), undefined);
  }

  /** Returns and removes all pending rows, so that no later message is merged into them. */
  flush(): Row[] {
    const rows = this.#open.map(({ row }) => row);
    this.#open = [];
    return rows;
  }

  #message(event: Traced & { kind: 'sent' | 'received' }, send: Traced | undefined): void {
    const lane = memberShort(event.member);
    const from = memberShort(event.peer);
    // Take the value from the `sent` event if the receiver lacks it: votes carry their values to only one learner.
    const whole = event.value === undefined && send?.value !== undefined ? { ...event, value: send.value } : event;
    const text = describe(whole);
    const key = `${from} ${text} ${event.log}`;
    for (let at = this.#open.length - 1; at >= Math.max(0, this.#open.length - LOOK_BACK); at--) {
      const each = this.#open[at];
      if (each === undefined) break;
      if (each.key === key && each.send === send && each.row.to.length > 0 && !each.row.to.includes(lane)) {
        each.row.to.push(lane);
        return;
      }
      // Stop at another row that involves this receiver, since the new message must come after it.
      if (each.row.from === lane || each.row.to.includes(lane)) break;
    }
    this.#add(whole, from, [lane], text, send, key);
  }

  #local(event: Traced): string {
    if (event.kind !== 'promised') return describe(event);
    const before = this.#promised.get(promiseKey(event.member, event.log));
    return `promised ${shortBallot(event.ballot)}${before === undefined ? '' : ` after ${before}`}`;
  }

  #add(event: Traced, from: string, to: string[], text: string, send: Traced | undefined, key = ''): void {
    const promisedTo = event.kind === 'promised' ? event.ballot.proposer : undefined;
    if (event.kind === 'promised' && this.#promised.size < PROMISES_MAX)
      this.#promised.set(promiseKey(event.member, event.log), shortBallot(event.ballot));
    const { wallMs, log } = event;
    const row = { wallMs, from, to, text, zh: describeInChinese(event), part: partOf(event), log, promisedTo };
    this.#open.push({ row, send, key });
  }
}

function promiseKey(member: TraceMember, log: string): string {
  return `${memberShort(member)} ${log}`;
}

/** Returns the lanes in the order in which a write passes through them: proposers, acceptors, learners. */
export function lanesOf(members: readonly TraceMember[]): string[] {
  const order = ['proposer', 'acceptor', 'learner'];
  const sorted = [...members].sort((a, b) => order.indexOf(a.role) - order.indexOf(b.role) || a.id - b.id);
  return [...new Set(sorted.map(memberShort))];
}
