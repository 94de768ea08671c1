/**
 * Decides whether an acceptor may promise and vote ("speak"). A replaced or rolled-back disk must not, because it has
 * forgotten its promises and votes (R5).
 *
 * The roster maps each acceptor to its disk. An acceptor never creates one: init gives it to the first disks, or a
 * restore writes it. Each acceptor stores it as *pending*, and marks it *complete* only after seeing that all acceptors
 * have stored the same roster, so two different rosters can never both be complete. From then on, a disk that is not on
 * the roster is refused. At each start, an acceptor waits until one other acceptor has recorded that start. It also
 * waits for a majority of its learners in every group, because only learners get its journal position with every vote.
 *
 *   init                 1                              2                              3
 *   │ ── roster ───────▶ │ persist pending{1,2,3}       │ the same                     │ the same
 *                        │ ── ask{pending} ───────────▶ │ persist the start of 1       │
 *                        │ ◀── {pending, remembers 1} ─ │                              │
 *                        │ ── ask{pending} ──────────────────────────────────────────▶ │ the same
 *                        │ persist complete, then speak │
 *
 * Each step can be repeated after a crash, because a stored roster is reported as it is and never replaced. An acceptor
 * replies to introductions even before it takes part; otherwise acceptors that all start at once would deadlock.
 */
import { assert, assertNever } from '#shared/base/assert.ts';
import type { Disks, Introduction, IntroductionAnswer, Remembered, Roster, RosterState } from './introduction.ts';
import { contradiction, contradictionOfPast, remember, sameDisks, sameStart, withStart } from './introduction.ts';
import type { Refusal } from './refusals.ts';
import type { Machine, Moment } from '#shared/base/step.ts';

/** Milliseconds between introductions to each other acceptor while this one is not yet taking part. */
export const ASK_EVERY_MS = 250;
/** Milliseconds between introductions to an acceptor that has no record of this start, once this one takes part. */
export const MISSING_EVERY_MS = 1_000;
/** Milliseconds between reports of the start and position to an acceptor that has a record of this start. */
export const ANNOUNCE_EVERY_MS = 10_000;
/**
 * Milliseconds to wait for objections from the other acceptors after the first one has recorded this start. The wait
 * only improves the detection of rollbacks.
 */
export const OBJECTION_MS = 500;

export interface RosterSettings {
  readonly acceptor: number;
  /** Generated when this disk was first used. */
  readonly disk: string;
  /** The acceptor ids of the configuration, this one included. */
  readonly acceptors: readonly number[];
}

export type RosterEvent =
  /**
   * The first event, sent once. `position` is the newest journal position on the disk. `learners` has the ids of the
   * learners on record there, as one array per group.
   */
  | {
      readonly kind: 'started';
      readonly state: RosterState;
      readonly position: number;
      readonly learners?: readonly (readonly number[])[];
    }
  /**
   * `synodctl init` supplies the first roster. It is accepted only if this disk has no roster yet and is on the new
   * one.
   */
  | { readonly kind: 'initialise'; readonly disks: Disks }
  | { readonly kind: 'answered'; readonly from: number; readonly answer: IntroductionAnswer }
  | { readonly kind: 'asked'; readonly introduction: Introduction; readonly token: number }
  /**
   * An introduction from a caller whose identity is not verified. It gets the stored state in reply, which may make it
   * stop, but nothing that it reports is used.
   */
  | { readonly kind: 'asked-in-doubt'; readonly introduction: Introduction; readonly token: number }
  /** The state of the `persist` effect with this token is durable. */
  | { readonly kind: 'persisted'; readonly token: number }
  /**
   * Sent at least every 250 ms until the acceptor takes part, then every second. `position` is the newest synced
   * journal position.
   */
  | { readonly kind: 'tick'; readonly position: number }
  /** Report start and position to all acceptors now, for example before the process ends. */
  | { readonly kind: 'announce'; readonly position: number }
  /** A learner connects. */
  | ({ readonly kind: 'learner' } & Greeting)
  /** An operator allows this start to continue without waiting for this learner. */
  | { readonly kind: 'excuse'; readonly learner: number }
  /**
   * The configuration is closed (R17). Learners move to the next one and drop their records, so this start stops
   * waiting for them.
   */
  | { readonly kind: 'closed' };

/** What a learner reports when it connects. */
export interface Greeting {
  readonly learner: number;
  /** The learner's record of this acceptor. */
  readonly remembered: Remembered | undefined;
  /** The roster of the acceptors from which the learner got its data. */
  readonly roster: Disks | undefined;
}

/**
 * What a refusal has found out about this disk. `empty`: it is an empty disk in the place of another. `behind`: another
 * member's record shows entries or a start that this disk lacks. That remains true, although further starts would hide
 * it.
 */
export type Finding = 'empty' | 'behind';

export type RosterEffect =
  | { readonly kind: 'ask'; readonly to: number; readonly introduction: Introduction }
  /** The reply to the question with this token. */
  | { readonly kind: 'reply'; readonly token: number; readonly answer: IntroductionAnswer }
  /** Replace the stored state, then send `persisted`. The next `persist` follows only after that. */
  | { readonly kind: 'persist'; readonly token: number; readonly state: RosterState }
  /** From now on, this acceptor may promise, vote and answer reads. Sent once. */
  | { readonly kind: 'speak' }
  /**
   * The process must end after sending the earlier replies; no effect follows. With the finding `empty`, the disk is
   * empty and a complete roster has another disk in its place. The process may then wait to join a later configuration
   * instead (R17).
   */
  | { readonly kind: 'refuse'; readonly refusal: Refusal; readonly finding?: Finding }
  | { readonly kind: 'note'; readonly note: RosterNote };

export type RosterNote =
  | { readonly kind: 'roster-pending'; readonly disks: Disks }
  | { readonly kind: 'roster-complete'; readonly disks: Disks }
  | { readonly kind: 'start-remembered'; readonly by: number; readonly start: number }
  /** An acceptor introduced itself with a disk or a roster that does not belong here. It is ignored. */
  | { readonly kind: 'foreign'; readonly acceptor: number; readonly disk: string };

export type Standing =
  | { readonly kind: 'waiting'; readonly refusal: Refusal }
  | { readonly kind: 'speaking' }
  | { readonly kind: 'refused'; readonly refusal: Refusal };

interface DeferredReply {
  readonly token: number;
  readonly asker: Introduction;
  readonly version: number;
}

/**
 * Decides whether an acceptor may take part, by checking its disk and start with other members (R5). It ignores all
 * events after `refuse`.
 */
export class RosterKeeper implements Machine<RosterEvent, RosterEffect> {
  readonly #own: RosterSettings;
  readonly #others: readonly number[];

  /**
   * The state to be stored, and the state that is already durable. Only the durable one is ever reported (R3). Each
   * change increments `#version`.
   */
  #wanted: RosterState | undefined;
  #durable: RosterState | undefined;
  #version = 0;
  #durableVersion = 0;
  #writing: { readonly state: RosterState; readonly version: number } | undefined;

  #draw = 0;
  #positionAtStart = -1;
  #position = -1;
  /** Whether the disk had no roster when this start began. */
  #startedWithoutRoster = false;
  /**
   * The learners that were on record when this start began, by group. `#greeted` has the learners that have connected
   * since.
   */
  #awaited: Set<number>[] = [];
  readonly #greeted = new Set<number>();

  /** Acceptors that had no roster when they last replied. */
  readonly #withoutRoster = new Set<number>();
  /** Acceptors that have stored the same roster, pending or complete. */
  readonly #holders = new Set<number>();
  /** Whether another acceptor has reported the same roster as complete, which proves that all have stored it. */
  #proven = false;
  /** Acceptors with a different roster. */
  readonly #foreigners = new Set<number>();
  /** Acceptors that have introduced themselves to this start. */
  readonly #askers = new Set<number>();
  readonly #answered = new Set<number>();
  /**
   * The acceptors that have a durable record of this start. `#witnessedAt` is when the first of them replied, or the
   * time of the start until then.
   */
  readonly #witnesses = new Set<number>();
  #witnessedAt = 0;
  readonly #askAt = new Map<number, number>();
  #deferredReplies: DeferredReply[] = [];
  #speaking = false;
  #refused: Refusal | undefined;

  constructor(settings: RosterSettings) {
    assert(settings.acceptors.includes(settings.acceptor), 'R5', () => 'an acceptor belongs to its own configuration');
    this.#own = settings;
    this.#others = settings.acceptors.filter((id) => id !== settings.acceptor);
  }

  /** For readiness and status: whether this acceptor takes part, and if not, what it waits for. */
  get standing(): Standing {
    if (this.#refused !== undefined) return { kind: 'refused', refusal: this.#refused };
    return this.#speaking ? { kind: 'speaking' } : { kind: 'waiting', refusal: this.#waitsFor() };
  }

  /** The learners that this start waits for. None once a majority of each group has answered (R5). */
  get missingLearners(): number[] {
    return (this.#speaking ? [] : this.#awaited).flatMap((group) => {
      const missing = [...group.difference(this.#greeted)];
      return 2 * missing.length < group.size ? [] : missing;
    });
  }

  /** The introduction that this acceptor currently sends. Valid only after the `started` event. */
  get present(): Introduction {
    return this.#introduction(this.#position);
  }

  /**
   * Returns the record that others should keep if this start reports `position`. Valid only after the `started` event.
   */
  recordAt(position: number): Remembered {
    return { ...this.#self(), position };
  }

  step(event: RosterEvent, moment: Moment): RosterEffect[] {
    if (this.#refused !== undefined) return [];
    const out: RosterEffect[] = [];
    this.#handle(event, moment, out);
    if (!this.#isRefused()) this.#advance(moment, out);
    if (!this.#isRefused()) {
      this.#flush(out);
      this.#askAll(moment.now, out);
    }
    return out;
  }

  #handle(event: RosterEvent, moment: Moment, out: RosterEffect[]): void {
    switch (event.kind) {
      case 'started':
        this.#awaited = (event.learners ?? []).map((group) => new Set(group));
        return this.#onStarted(event.state, event.position, moment, out);
      case 'initialise':
        return this.#onInitialise(event.disks);
      case 'asked':
        return this.#onAsked(event.introduction, event.token, out);
      case 'asked-in-doubt':
        this.#deferredReplies.push({ token: event.token, asker: event.introduction, version: this.#version });
        return this.#release(out);
      case 'answered':
        return this.#onAnswered(event.from, event.answer, moment, out);
      case 'persisted':
        return this.#onPersisted(event.token, out);
      case 'announce':
        this.#askAt.clear();
        this.#position = Math.max(this.#position, event.position);
        return;
      case 'tick':
        this.#position = Math.max(this.#position, event.position);
        return;
      case 'learner':
        return this.#onLearner(event, out);
      case 'excuse':
        for (const group of this.#awaited) group.delete(event.learner);
        return;
      case 'closed':
        this.#awaited = [];
        return;
      default:
        assertNever(event);
    }
  }

  #onStarted(state: RosterState, position: number, moment: Moment, out: RosterEffect[]): void {
    assert(this.#wanted === undefined, 'R5', () => 'an acceptor starts once in a process');
    const { roster } = state;
    this.#positionAtStart = this.#position = position;
    this.#draw = Math.floor(moment.random * 2 ** 48);
    this.#startedWithoutRoster = roster.kind === 'none';
    this.#durable = state;
    this.#witnessedAt = moment.now;
    this.#want(withStart(state, this.#draw, position));
    if (roster.kind === 'none') return;
    if (roster.disks.get(this.#own.acceptor) !== this.#own.disk)
      return this.#refuse({ kind: 'wrong-disk', roster: roster.disks }, out);
    if (!this.#isOfConfiguration(roster.disks))
      this.#refuse({ kind: 'wrong-acceptors', roster: roster.disks, listed: this.#own.acceptors }, out);
  }

  #onInitialise(disks: Disks): void {
    const state = this.#state();
    const isOwn = disks.get(this.#own.acceptor) === this.#own.disk && this.#isOfConfiguration(disks);
    if (state.roster.kind === 'none' && isOwn) this.#want({ ...state, roster: { kind: 'pending', disks } });
  }

  /**
   * Handles another acceptor's introduction. The asker gets a reply, even if what it reports makes this process end.
   */
  #onAsked(asker: Introduction, token: number, out: RosterEffect[]): void {
    const objection = asker.acceptor === this.#own.acceptor ? this.#onDuplicateId(asker) : this.#learnFrom(asker, out);
    if (objection === undefined) {
      this.#rememberAsker(asker);
      // Ask this acceptor again at once: the last introduction may have been sent before it was running.
      if (!this.#askers.has(asker.acceptor) && !this.#answered.has(asker.acceptor)) this.#askAt.delete(asker.acceptor);
      this.#askers.add(asker.acceptor);
      // R3: the reply may contain only durable state, so defer it until the changes from this introduction are stored.
      this.#deferredReplies.push({ token, asker, version: this.#version });
      return this.#release(out);
    }
    // Reply before stopping. The other acceptor must learn of the disagreement, or only one of the two would stop.
    if (this.#durableVersion > 0) this.#reply(token, asker, out);
    this.#refuse(objection, out, this.#isReplacement(asker) ? 'empty' : undefined);
  }

  /** Whether this is an empty disk in a cluster that has formed with another one. */
  #isReplacement({ roster }: Introduction): boolean {
    const isFormed = roster.kind === 'complete' && roster.disks.get(this.#own.acceptor) !== this.#own.disk;
    return isFormed && this.#state().roster.kind === 'none';
  }

  #onAnswered(from: number, answer: IntroductionAnswer, moment: Moment, out: RosterEffect[]): void {
    const { introduction, remembered } = answer;
    // Ignore a reply from an acceptor that is not in this configuration, or that answered at another acceptor's
    // address.
    if (introduction.acceptor !== from || !this.#others.includes(from)) return;
    this.#answered.add(from);
    if (remembered !== undefined) this.#object(`acceptor ${from}`, remembered, out);
    if (this.#isRefused()) return;
    const objection = this.#learnFrom(introduction, out);
    if (objection !== undefined)
      return this.#refuse(objection, out, this.#isReplacement(introduction) ? 'empty' : undefined);
    if (introduction.roster.kind === 'none') this.#withoutRoster.add(from);
    else this.#withoutRoster.delete(from);
    if (remembered === undefined || !sameStart(remembered, this.#self()) || !this.#isOnRoster(introduction)) return;
    if (this.#witnesses.has(from)) return;
    if (this.#witnesses.size === 0) this.#witnessedAt = moment.now;
    this.#witnesses.add(from);
    out.push({ kind: 'note', note: { kind: 'start-remembered', by: from, start: remembered.start } });
  }

  #onPersisted(token: number, out: RosterEffect[]): void {
    const writing = this.#writing;
    assert(writing?.version === token, 'R3', () => `persisted ${token} was not being written`);
    const before = this.#durable?.roster.kind;
    this.#durable = writing.state;
    this.#durableVersion = token;
    this.#writing = undefined;
    const { roster } = writing.state;
    if (roster.kind !== before) {
      // Other acceptors are waiting for this change, so send it without waiting for the next interval.
      this.#askAt.clear();
      if (roster.kind !== 'none')
        out.push({
          kind: 'note',
          note: { kind: roster.kind === 'pending' ? 'roster-pending' : 'roster-complete', disks: roster.disks },
        });
    }
    this.#release(out);
  }

  /** Handles the roster that another acceptor reports. Returns a refusal if this process must end. */
  #learnFrom(reported: Introduction, out: RosterEffect[]): Refusal | undefined {
    const mine = this.#state().roster;
    const theirs = reported.roster;
    if (mine.kind === 'none') return this.#learnWithoutRoster(reported);
    if (theirs.kind === 'none' || sameDisks(mine.disks, theirs.disks)) {
      this.#foreigners.delete(reported.acceptor);
      // Only note a disk that is not on the roster. Its own process will stop when it sees the roster in the reply.
      if (mine.disks.get(reported.acceptor) !== reported.disk) this.#noteForeign(reported, out);
      else if (theirs.kind !== 'none') this.#holders.add(reported.acceptor);
      if (theirs.kind === 'complete') this.#proven = true;
      return undefined;
    }
    // R5: a stored roster is never replaced. If this pending roster differs from another acceptor's, neither can ever
    // be stored by all.
    if (mine.kind === 'pending')
      return { kind: 'rosters-differ', by: reported, mine: mine.disks, theirs: theirs.disks };
    // With a complete roster, stop only if more than half of all acceptors have a different one. A single foreign
    // acceptor must not stop this one.
    this.#foreigners.add(reported.acceptor);
    this.#noteForeign(reported, out);
    if (this.#foreigners.size * 2 <= this.#own.acceptors.length) return undefined;
    return { kind: 'outnumbered', others: [...this.#foreigners], mine: mine.disks };
  }

  #learnWithoutRoster(reported: Introduction): Refusal | undefined {
    const theirs = reported.roster;
    if (theirs.kind === 'none') return undefined;
    if (theirs.disks.get(this.#own.acceptor) !== this.#own.disk)
      return {
        kind: 'not-on-roster',
        by: reported.acceptor,
        roster: theirs.disks,
        isPending: theirs.kind === 'pending',
      };
    if (!this.#isOfConfiguration(theirs.disks))
      return { kind: 'wrong-acceptors', roster: theirs.disks, listed: this.#own.acceptors };
    // Complete means that every disk has stored it, including this one, which must have lost it since.
    if (theirs.kind === 'complete')
      return { kind: 'lost-roster', evidence: `acceptor ${reported.acceptor} has this disk on its roster` };
    // The other acceptor's pending roster includes this disk, so adopt it. Init may have been interrupted before it
    // reached this acceptor.
    this.#want({ ...this.#state(), roster: { kind: 'pending', disks: theirs.disks } });
    if (theirs.disks.get(reported.acceptor) === reported.disk) this.#holders.add(reported.acceptor);
    return undefined;
  }

  /**
   * Handles another process with this acceptor's id, which runs on a copy of this disk or on an empty one. Returns a
   * refusal if it is a later start of the same disk.
   */
  #onDuplicateId(asker: Introduction): Refusal | undefined {
    if (asker.disk !== this.#own.disk || asker.start <= this.#self().start) return undefined;
    const evidence = `says that it is start ${asker.start} of the same disk, and this is start ${this.#self().start}`;
    return { kind: 'outdated-disk', who: 'another process', evidence };
  }

  #rememberAsker(asker: Introduction): void {
    const state = this.#state();
    // Record only acceptors that have stored the same roster, since no others can take part. A record therefore also
    // proves that its subject had the roster.
    if (!this.#isOnRoster(asker) || asker.acceptor === this.#own.acceptor) return;
    const before = state.remembered.get(asker.acceptor);
    const after = remember(before, asker);
    if (after !== before) this.#want({ ...state, remembered: new Map(state.remembered).set(asker.acceptor, after) });
  }

  /** R5: refuses to take part if another member's record shows that this disk was rolled back or has lost its data. */
  #object(who: string, remembered: Remembered, out: RosterEffect[], isOfOtherDisk = false): void {
    const own = { ...this.#self(), position: this.#positionAtStart };
    const isBare = this.#state().roster.kind === 'none';
    // Only starts that had the roster are recorded. So a record of an earlier start means that a disk without a roster
    // has lost it.
    const hasLostRoster = this.#startedWithoutRoster && !sameStart(own, remembered);
    const evidence = this.contradiction(own, remembered);
    const finding = isOfOtherDisk && isBare ? 'empty' : undefined;
    if (hasLostRoster)
      this.#refuse({ kind: 'lost-roster', evidence: `${who} remembers start ${remembered.start} of it` }, out, finding);
    else if (evidence !== undefined) this.#refuse({ kind: 'outdated-disk', who, evidence }, out, 'behind');
  }

  /**
   * Checks a connecting learner's record, and counts the learner as having replied. It counts even with a new disk,
   * because waiting cannot bring back the records on its lost one.
   */
  #onLearner({ learner, remembered, roster }: Greeting, out: RosterEffect[]): void {
    const isOfOtherDisk = roster !== undefined && roster.get(this.#own.acceptor) !== this.#own.disk;
    if (remembered !== undefined) this.#object(`learner ${learner}`, remembered, out, isOfOtherDisk);
    this.#greeted.add(learner);
  }

  #advance(moment: Moment, out: RosterEffect[]): void {
    const state = this.#state();
    const stored = this.#durable?.roster.kind;
    // R3: decide nothing until the number of this start is durable.
    if (this.#durableVersion === 0) return;
    if (state.roster.kind === 'none') return;
    if (state.roster.kind === 'pending') {
      // R5: complete only after all disks, including this one, are known to have stored the same roster.
      if (stored !== 'pending' || !(this.#proven || this.heldByAll(this.#holders.size, this.#others.length))) return;
      return this.#want({ ...state, roster: { kind: 'complete', disks: state.roster.disks } });
    }
    if (stored !== 'complete' || this.#speaking || !this.#isWitnessed(moment.now)) return;
    this.#speaking = true;
    out.push({ kind: 'speak' });
  }

  /**
   * R5: whether at least one other acceptor has recorded this start, a majority of each group's learners has replied,
   * and the reachable acceptors have had time to object.
   */
  #isWitnessed(now: number): boolean {
    if (this.#others.length > 0 && this.#witnesses.size === 0) return false;
    // Learners are needed too: they receive the journal position with every vote, whereas other acceptors get it only
    // periodically.
    if (this.missingLearners.length > 0) return false;
    return this.#others.every((id) => this.#answered.has(id)) || now - this.#witnessedAt >= OBJECTION_MS;
  }

  #flush(out: RosterEffect[]): void {
    if (this.#writing !== undefined || this.#version === this.#durableVersion) return;
    this.#writing = { state: this.#state(), version: this.#version };
    out.push({ kind: 'persist', token: this.#version, state: this.#writing.state });
  }

  #askAll(now: number, out: RosterEffect[]): void {
    if (this.#durableVersion === 0) return;
    for (const to of this.#others) {
      if (now < (this.#askAt.get(to) ?? now)) continue;
      const witness = this.#witnesses.has(to);
      this.#askAt.set(to, now + (!this.#speaking ? ASK_EVERY_MS : witness ? ANNOUNCE_EVERY_MS : MISSING_EVERY_MS));
      // Until an acceptor has recorded this start, send it the position at which the start began. Later writes could
      // hide a rollback when it compares that with its record.
      out.push({ kind: 'ask', to, introduction: this.#introduction(witness ? this.#position : this.#positionAtStart) });
    }
  }

  #release(out: RosterEffect[]): void {
    const ready = this.#deferredReplies.filter((reply) => reply.version <= this.#durableVersion);
    this.#deferredReplies = this.#deferredReplies.filter((reply) => reply.version > this.#durableVersion);
    for (const reply of ready) this.#reply(reply.token, reply.asker, out);
  }

  #reply(token: number, asker: Introduction, out: RosterEffect[]): void {
    const isDuplicate = asker.acceptor === this.#own.acceptor && asker.disk === this.#own.disk;
    // Include the record only if the asker's disk is the one on the roster. Any other disk stops when it sees the
    // roster in this reply.
    const roster = this.#durable?.roster;
    const isOnRoster =
      roster !== undefined && roster.kind !== 'none' && roster.disks.get(asker.acceptor) === asker.disk;
    const known = isOnRoster ? this.#durable?.remembered.get(asker.acceptor) : undefined;
    const remembered = isDuplicate ? this.recordAt(this.#position) : known;
    out.push({ kind: 'reply', token, answer: { introduction: this.#introduction(this.#position), remembered } });
  }

  #introduction(position: number): Introduction {
    const roster: Roster = this.#durable?.roster ?? { kind: 'none' };
    return { acceptor: this.#own.acceptor, disk: this.#own.disk, roster, ...this.recordAt(position) };
  }

  #self(): Remembered {
    return { start: this.#state().start, draw: this.#draw, position: this.#position };
  }

  #state(): RosterState {
    assert(this.#wanted !== undefined, 'R5', () => 'an acceptor reads its disk before anything else');
    return this.#wanted;
  }

  #want(state: RosterState): void {
    this.#wanted = state;
    this.#version++;
  }

  #isOnRoster(reported: Introduction): boolean {
    const mine = this.#state().roster;
    if (mine.kind === 'none' || reported.roster.kind === 'none') return false;
    return mine.disks.get(reported.acceptor) === reported.disk && sameDisks(mine.disks, reported.roster.disks);
  }

  #isOfConfiguration(disks: Disks): boolean {
    return disks.size === this.#own.acceptors.length && this.#own.acceptors.every((id) => disks.has(id));
  }

  #noteForeign(reported: Introduction, out: RosterEffect[]): void {
    out.push({ kind: 'note', note: { kind: 'foreign', acceptor: reported.acceptor, disk: reported.disk } });
  }

  #refuse(refusal: Refusal, out: RosterEffect[], finding?: Finding): void {
    this.#refused = refusal;
    this.#speaking = false;
    out.push({ kind: 'refuse', refusal, ...(finding === undefined ? {} : { finding }) });
  }

  #isRefused(): boolean {
    return this.#refused !== undefined;
  }

  #waitsFor(): Refusal {
    const starting = (step: string): Refusal => ({ kind: 'starting', step });
    if (this.#durableVersion === 0) return starting('the number of this start is being written');
    const roster = this.#state().roster.kind;
    const unconfirmed = this.#others.filter((id) => !(roster === 'none' ? this.#withoutRoster : this.#holders).has(id));
    if (roster === 'none')
      return unconfirmed.length === 0 ? { kind: 'all-disks-empty' } : { kind: 'empty-disk', unconfirmed };
    if (roster === 'pending')
      return starting(
        `roster pending: ${unconfirmed.length === 0 ? 'it is being written' : `waiting until acceptors ${unconfirmed.join(', ')} have stored it`}`,
      );
    if (this.#witnesses.size === 0 && this.#others.length > 0)
      return starting(
        `waiting until one of acceptors ${this.#others.join(', ')} has stored start ${this.#self().start}`,
      );
    const missing = this.missingLearners;
    const recorded = this.#awaited
      .filter((group) => missing.some((id) => group.has(id)))
      .flatMap((group) => [...group]);
    if (missing.length > 0) return { kind: 'too-few-learners', recorded, missing };
    return starting('waiting a moment for acceptors that may object to this start');
  }

  /** Whether enough acceptors have stored the roster to make it complete. Tests override this to inject a bug. */
  protected heldByAll(holders: number, others: number): boolean {
    return holders === others;
  }

  /** Returns the evidence if a record shows that this disk was rolled back. Tests override this to inject a bug. */
  protected contradiction(own: Remembered, remembered: Remembered): string | undefined {
    return contradiction(own, remembered) ?? contradictionOfPast(this.#state(), remembered);
  }
}
