/**
 * Builds a demo's diagram: the few key steps of each scene, taken from the members' events, with shading for the
 * members that a fault had cut off.
 */
import { memberShort } from '#shared/client/trace.ts';
import type { Traced, TraceKind, TraceMessage } from '#shared/client/trace.ts';
import type { Text } from '../language.ts';
import { describeInChinese } from '../trace/zh.ts';
import type { Scene, Step } from '../trace/rows.ts';
import { describe, partOf } from '../trace/words.ts';

/** Selects what the diagram shows of one scene. */
export interface Band {
  readonly sentence: string;
  /** The kinds of events and received messages to draw. */
  readonly shows: readonly (TraceKind | TraceMessage)[];
  /** Leave out slot 0, which holds the opening of the client's session. */
  readonly skipsSession?: boolean;
  /** Draw nothing after the first event of this kind. */
  readonly until?: TraceKind;
}

/** Messages from `from` to `to` were dropped between two Unix times, in milliseconds. */
interface Cut {
  readonly from: readonly string[];
  readonly to: readonly string[];
  readonly faultIds: readonly string[];
  readonly sinceMs: number;
  untilMs: number;
}

interface Take {
  readonly band: Band;
  /** One step per event, each with one sender and at most one receiver. */
  readonly steps: Step[];
  /** The proposers that were active in this scene. */
  readonly proposers: Set<string>;
  isOver: boolean;
}

const NOTES = [
  'The main steps of a real run. Equal steps of several members share the row of the first.',
  'On a line, dots are senders and arrowheads are receivers. Ballot 2.p1 is round 2 of proposer 1.',
];

export class Picture {
  readonly #cuts: Cut[] = [];
  readonly #lanes: readonly string[];
  readonly #takes: Take[] = [];
  #take: Take | undefined;

  constructor(lanes: readonly string[]) {
    this.#lanes = lanes;
  }

  /** Starts a scene. If `band` is undefined, the scene is left out of the diagram. */
  scene(band: Band | undefined): void {
    this.#take = band && { band, steps: [], proposers: new Set(), isOver: false };
    if (this.#take !== undefined) this.#takes.push(this.#take);
  }

  event(event: Traced): void {
    const take = this.#take;
    if (take === undefined || take.isOver) return;
    const member = memberShort(event.member);
    if (event.member.role === 'proposer') take.proposers.add(member);
    const { shows, skipsSession = false, until } = take.band;
    take.isOver = event.kind === until;
    if (event.kind === 'sent' || !shows.includes(event.message ?? event.kind)) return;
    const part = partOf(event);
    // Phase 1 events are kept even if they start at slot 0, because they cover all later slots too.
    if (skipsSession && part !== 'phase 1' && event.first === 0 && event.count === 1) return;
    const [from, to] = event.kind === 'received' ? [[memberShort(event.peer)], [member]] : [[member], []];
    if (![...from, ...to].every((lane) => this.#lanes.includes(lane))) return;
    take.steps.push({
      ...NO_STEP,
      wallMs: event.wallMs,
      from,
      to,
      text: describe(event),
      zh: describeInChinese(event),
      part,
    });
  }

  /** Records that messages from `from` to `to` are dropped until one of these faults is healed. */
  cut(from: readonly string[], to: readonly string[], faultIds: readonly string[], wallMs: number): void {
    this.#cuts.push({ from, to, faultIds, sinceMs: wallMs, untilMs: Infinity });
  }

  heal(faultIds: readonly string[], wallMs: number): void {
    for (const cut of this.#cuts)
      if (cut.faultIds.some((id) => faultIds.includes(id))) cut.untilMs = Math.min(cut.untilMs, wallMs);
  }

  /** Adds a step for something that the demo did to a member, such as killing it. */
  mark(member: string, { en, zh }: Text, wallMs: number): void {
    this.#take?.steps.push({ ...NO_STEP, wallMs, from: [member], text: en, zh });
  }

  /** Returns the notes to print below the diagram. */
  notes(): string[] {
    const skipsSession = this.#takes.some(({ band }) => band.skipsSession);
    return skipsSession ? [...NOTES, 'Slot 0, which opens the session of the client, is left out.'] : NOTES;
  }

  scenes(): Scene[] {
    return this.#takes.map(({ band, steps, proposers }) => {
      const shaded: Step[] = [];
      for (const step of steps) shaded.push({ ...step, shaded: this.#cutOff(step, [...proposers], shaded.at(-1)) });
      return { sentence: band.sentence, steps: joinSenders(joinReceivers(shaded)) };
    });
  }

  /**
   * Returns the lanes to shade at a step. A proposer or learner is cut off if it reaches no acceptor, and an acceptor
   * if no active proposer reaches it.
   */
  #cutOff({ wallMs, from, to }: Step, proposers: readonly string[], before: Step | undefined): string[] {
    const cuts = this.#cuts.filter(({ sinceMs, untilMs }) => sinceMs <= wallMs && wallMs < untilMs);
    const isLost = (a: string, b: string): boolean => cuts.some((cut) => cut.from.includes(a) && cut.to.includes(b));
    const acceptors = this.#lanes.filter((lane) => lane.startsWith('a'));
    const isAlone = (lane: string): boolean => acceptors.every((acceptor) => isLost(lane, acceptor));
    const working = proposers.filter((proposer) => !isAlone(proposer));
    // If no proposer is active, acceptors keep the shading of the previous step.
    const isAway = (lane: string): boolean =>
      working.length > 0 ? working.every((each) => isLost(each, lane)) : before?.shaded.includes(lane) === true;
    // Never shade the two ends of a delivered message: a cut may be one-way, or begin while the message is in flight.
    const talking = to.length > 0 ? [...from, ...to] : [];
    return this.#lanes.filter((lane) => !talking.includes(lane) && (acceptors.includes(lane) ? isAway : isAlone)(lane));
  }
}

const NO_STEP = { to: [], part: 'other', log: '', promisedTo: undefined, shaded: [] } as const;

const isSame = (a: readonly string[], b: readonly string[]): boolean => a.join() === b.join();
const union = (a: readonly string[], b: readonly string[]): string[] => [...new Set([...a, ...b])].sort();

/**
 * Merges a message to several members into one step. Receivers that another proposer reached first get a separate step,
 * because the order of arrival is what explains a collision.
 */
function joinReceivers(steps: readonly Step[]): Step[] {
  const joined = new Map<string, Step>();
  for (const [at, step] of steps.entries()) {
    const isRival = ({ from, to, part }: Step): boolean =>
      from.every(isProposer) && !isSame(from, step.from) && isSame(to, step.to) && part === step.part;
    const isSecond = step.to.length > 0 && steps.slice(0, at).some(isRival);
    const key = JSON.stringify([step.text, step.shaded, step.from, isSecond]);
    const first = joined.get(key) ?? step;
    joined.set(key, { ...first, to: union(first.to, step.to) });
  }
  return [...joined.values()];
}

/** Merges equal steps of several members: the same message to the same receivers, or the same local event. */
function joinSenders(steps: readonly Step[]): Step[] {
  const joined = new Map<string, Step>();
  for (const step of steps) {
    const key = JSON.stringify([step.text, step.shaded, step.to]);
    const first = joined.get(key) ?? step;
    joined.set(key, { ...first, from: union(first.from, step.from) });
  }
  return [...joined.values()];
}

function isProposer(lane: string): boolean {
  return lane.startsWith('p');
}
