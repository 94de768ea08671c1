/**
 * The picture of a demonstration: the few steps of each scene that carry its point, and who was cut off meanwhile. The steps come from the
 * members' events, and the shading from the faults that were in force.
 */
import { memberShort } from '../../client/trace.ts';
import type { Traced, TraceKind, TraceMessage } from '../../client/trace.ts';
import type { Text } from '../language.ts';
import { describeInChinese } from '../trace/zh.ts';
import type { Scene, Step } from '../trace/rows.ts';
import { describe, partOf } from '../trace/words.ts';

/** What the picture shows of a scene. */
export interface Band {
  readonly sentence: string;
  /** The kinds of events and of received messages that are drawn. */
  readonly shows: readonly (TraceKind | TraceMessage)[];
  /** Nothing is drawn about slot 0, which a client's session takes. */
  readonly skipsSession?: boolean;
  /** Nothing is drawn after the first event of this kind. */
  readonly until?: TraceKind;
}

/** Messages from the first members to the second are lost between two times, in milliseconds since 1970. */
interface Cut {
  readonly from: readonly string[];
  readonly to: readonly string[];
  readonly faultIds: readonly string[];
  readonly sinceMs: number;
  untilMs: number;
}

interface Take {
  readonly band: Band;
  /** One for each event: one sender, and at most one receiver. */
  readonly steps: Step[];
  /** The proposers that did anything in this scene. */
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

  /** A scene begins. One without a band is not in the picture. */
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
    // Phase 1 is about all slots from its first one on.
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

  /** From now on, messages from the first members to the second are lost, until one of these faults is healed. */
  cut(from: readonly string[], to: readonly string[], faultIds: readonly string[], wallMs: number): void {
    this.#cuts.push({ from, to, faultIds, sinceMs: wallMs, untilMs: Infinity });
  }

  heal(faultIds: readonly string[], wallMs: number): void {
    for (const cut of this.#cuts)
      if (cut.faultIds.some((id) => faultIds.includes(id))) cut.untilMs = Math.min(cut.untilMs, wallMs);
  }

  /** What the demonstration itself did to a member. */
  mark(member: string, { en, zh }: Text, wallMs: number): void {
    this.#take?.steps.push({ ...NO_STEP, wallMs, from: [member], text: en, zh });
  }

  /** What a reader must know, for below the picture. */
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

  /** A proposer or learner is cut off if it reaches no acceptor; an acceptor, if none of the proposers that are at work reaches it. */
  #cutOff({ wallMs, from, to }: Step, proposers: readonly string[], before: Step | undefined): string[] {
    const cuts = this.#cuts.filter(({ sinceMs, untilMs }) => sinceMs <= wallMs && wallMs < untilMs);
    const isLost = (a: string, b: string): boolean => cuts.some((cut) => cut.from.includes(a) && cut.to.includes(b));
    const acceptors = this.#lanes.filter((lane) => lane.startsWith('a'));
    const isAlone = (lane: string): boolean => acceptors.every((acceptor) => isLost(lane, acceptor));
    const working = proposers.filter((proposer) => !isAlone(proposer));
    // While no proposer is at work, the acceptors stay as they were.
    const isAway = (lane: string): boolean =>
      working.length > 0 ? working.every((each) => isLost(each, lane)) : before?.shaded.includes(lane) === true;
    // A cut may go one way only, or come while a message is on its way.
    const talking = to.length > 0 ? [...from, ...to] : [];
    return this.#lanes.filter((lane) => !talking.includes(lane) && (acceptors.includes(lane) ? isAway : isAlone)(lane));
  }
}

const NO_STEP = { to: [], part: 'other', log: '', promisedTo: undefined, shaded: [] } as const;

const isSame = (a: readonly string[], b: readonly string[]): boolean => a.join() === b.join();
const union = (a: readonly string[], b: readonly string[]): string[] => [...new Set([...a, ...b])].sort();

/**
 * One message to several members becomes one step. Where another proposer was there first, it becomes a second step: who was first where
 * is the point of a collision.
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

/** The same message from several members to the same receivers, or the same event in several members, becomes one step. */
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
