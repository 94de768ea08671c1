/**
 * Decides whether this disk may vote, by running the roster state machine (R5). This file persists that machine's state
 * and exchanges its introductions with the other acceptors. Until the machine allows voting, `admit` refuses every
 * request except introductions.
 */
import { assertNever } from '#shared/base/assert.ts';
import { messageOf, SynodError } from '#shared/base/errors.ts';
import type {
  Disks,
  Introduction,
  IntroductionAnswer,
  Remembered,
  RosterState,
} from '#shared/membership/introduction.ts';
import { disksOf, formatDisks, sameDisks } from '#shared/membership/introduction.ts';
import { explain, foreignLearner, forCaller, isRefusal } from '#shared/membership/refusals.ts';
import type { Refusal } from '#shared/membership/refusals.ts';
import { RosterKeeper } from '#shared/membership/roster.ts';
import type {
  Finding,
  Greeting,
  RosterEffect,
  RosterEvent,
  RosterNote,
  RosterSettings,
  Standing,
} from '#shared/membership/roster.ts';
import type { Clock, Random } from '#shared/base/clock.ts';
import { isShortage } from '#shared/base/disk.ts';
import { Shortage } from '#shared/base/shortage.ts';
import type { Log } from '#shared/base/log.ts';

export interface MembershipPorts {
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  /** The newest journal position that is synced. */
  readonly position: () => number;
  /** Makes the state durable. */
  readonly save: (state: RosterState) => Promise<void>;
  /** Introduces this acceptor to another one. */
  readonly ask: (to: number, introduction: Introduction) => Promise<IntroductionAnswer>;
  /** Called once this acceptor may promise, vote and answer reads. */
  readonly onVoting: () => void;
  /** Called when this disk must not vote. The process must end, after the replies already produced have been sent. */
  readonly onRefused: (refusal: Refusal, finding?: Finding) => void;
  /** The state cannot be made durable, or an invariant broke: the process must end at once (R4). */
  readonly onFatal: (error: unknown) => void;
}

/** Delay before retrying a roster write that failed for lack of space, in milliseconds. */
const SAVE_AGAIN_MS = 250;
/**
 * A warning is logged if the disk is still empty this many milliseconds after the start. In a new cluster, init usually
 * runs sooner.
 */
const EMPTY_WARN_MS = 10_000;

interface Waiter {
  readonly done: (answer: IntroductionAnswer) => void;
  readonly failed: (error: SynodError) => void;
}

export class Membership {
  readonly #settings: RosterSettings;
  readonly #ports: MembershipPorts;
  readonly #keeper: RosterKeeper;
  readonly #shortage: Shortage;
  readonly #asked = new Map<number, Waiter>();
  readonly #asking = new Set<Promise<void>>();
  /** For each acceptor, the error of the last introduction sent to it, if that failed. */
  readonly #failures = new Map<number, string>();
  /** The learners that were refused because they know a different roster. Each is logged only once. */
  readonly #foreign = new Set<number>();
  #token = 0;
  /** When to warn if the disk is still empty. Infinity before the start, and after the one warning. */
  #warnAt = Infinity;
  #stopping = false;
  #isClosed = false;
  /** The roster write in progress, or the last one. */
  #saving: Promise<void> = Promise.resolve();

  constructor(settings: RosterSettings, ports: MembershipPorts) {
    this.#settings = settings;
    this.#ports = ports;
    this.#keeper = new RosterKeeper(settings);
    this.#shortage = new Shortage('disk space or descriptors for the roster', ports.log, ports.clock);
  }

  get standing(): Standing {
    return this.#keeper.standing;
  }

  /** This acceptor's current introduction: its disk, roster, start number and journal position. */
  get present(): Introduction {
    return this.#keeper.present;
  }

  /** Returns the record that other members should keep of this start, once it has reported `position`. */
  recordAt(position: number): Remembered {
    return this.#keeper.recordAt(position);
  }

  /** Why this acceptor may not promise or vote; undefined if it may. */
  get refusal(): Refusal | undefined {
    if (this.#stopping) return { kind: 'stopping' };
    const { standing } = this;
    return standing.kind === 'speaking' ? undefined : standing.refusal;
  }

  /** `refusal` as text for an operator, followed by the errors of the acceptors that cannot be reached. */
  get silentBecause(): string | undefined {
    const { refusal } = this;
    if (refusal === undefined) return undefined;
    const failures = this.standing.kind === 'waiting' ? [...this.#failures] : [];
    return [explain(this.#settings, refusal), ...failures.map(([id, why]) => `acceptor ${id}: ${why}`)].join('; ');
  }

  /** R5: throws UNAVAILABLE unless this acceptor may promise, vote and answer reads. */
  admit(): void {
    const { refusal } = this;
    if (refusal !== undefined) throw unavailable(this.#settings, refusal);
  }

  /**
   * Starts the roster machine. Call it once, before anything else. `position` is the newest journal position on disk.
   * `learners` has one array of ids for each group, and a majority of each must connect before the acceptor votes.
   */
  start(state: RosterState, position: number, learners: readonly (readonly number[])[] = []): void {
    this.#warnAt = this.#ports.clock.now() + EMPTY_WARN_MS;
    this.#step({ kind: 'started', state, position, learners });
  }

  tick(): void {
    this.#step({ kind: 'tick', position: this.#ports.position() });
    if (this.#ports.clock.now() < this.#warnAt) return;
    this.#warnAt = Infinity;
    if (isRefusal(this.refusal?.kind, 'empty-disk', 'all-disks-empty'))
      this.#ports.log.warn({ reason: this.silentBecause }, 'this acceptor waits with an empty disk');
  }

  /** Stores the cluster's first roster, which init sends. */
  initialise(disks: Disks): void {
    this.#step({ kind: 'initialise', disks });
  }

  /**
   * Answers another acceptor's introduction, even while this acceptor may not vote. With `isDoubted`, the caller's
   * identity is unconfirmed, and nothing that it reports is recorded.
   */
  introduce(introduction: Introduction, isDoubted = false): Promise<IntroductionAnswer> {
    return new Promise((done, failed) => {
      const token = this.#token++;
      this.#asked.set(token, { done, failed });
      this.#step({ kind: isDoubted ? 'asked-in-doubt' : 'asked', introduction, token });
      // A closed or refused roster machine will never reply, so fail the call instead of leaving it pending.
      if (this.#isClosed || this.standing.kind === 'refused') this.#failAsked();
    });
  }

  /**
   * R5: checks a learner's hello. The learner's record may prove that this disk was rolled back, which ends the
   * process. Throws FAILED_PRECONDITION if the learner knows a different roster, and UNAVAILABLE as `admit` does.
   */
  admitLearner(greeting: Greeting): void {
    const { learner, roster } = greeting;
    const mine = disksOf(this.present.roster);
    // Refuse a learner with a different roster before the rollback check: its record describes another disk, and proves
    // nothing about this one.
    if (roster !== undefined && mine !== undefined && !sameDisks(roster, mine)) {
      const reason = foreignLearner(roster, mine);
      if (!this.#foreign.has(learner)) this.#ports.log.error({ learner, reason }, 'a learner is refused');
      this.#foreign.add(learner);
      throw new SynodError('FAILED_PRECONDITION', reason);
    }
    this.#foreign.delete(learner);
    this.#step({ kind: 'learner', ...greeting });
    this.admit();
  }

  /**
   * Stops waiting for the learners that are being removed from the cluster. Returns whether this start was waiting for
   * any of them.
   */
  excuse(isLeaving: (learner: number) => boolean): boolean {
    const learners = this.#keeper.missingLearners.filter(isLeaving);
    if (learners.length > 0) this.#ports.log.warn({ learners }, 'an operator has this start go on without learners');
    for (const learner of learners) this.#step({ kind: 'excuse', learner });
    return learners.length > 0;
  }

  /** R17: tells the roster machine that a newer configuration has replaced this one. */
  onClosed(): void {
    this.#step({ kind: 'closed' });
  }

  /** Begins the shutdown: from now on `admit` refuses all requests, and only introductions are answered. */
  silence(): void {
    this.#stopping = true;
  }

  /** Reports the synced journal position to the other acceptors. Resolves when each has answered or failed. */
  async announce(): Promise<void> {
    this.#step({ kind: 'announce', position: this.#ports.position() });
    await Promise.all(this.#asking);
  }

  /** Waits for the roster write in progress and starts no other, so that the caller may delete the roster's files. */
  async close(): Promise<void> {
    this.silence();
    this.#isClosed = true;
    this.#failAsked();
    await this.#saving;
  }

  #step(event: RosterEvent): void {
    if (this.#isClosed) return;
    const { clock, random } = this.#ports;
    try {
      for (const effect of this.#keeper.step(event, { now: clock.now(), random: random.next() })) this.#perform(effect);
    } catch (error) {
      this.#ports.onFatal(error);
    }
  }

  #perform(effect: RosterEffect): void {
    switch (effect.kind) {
      case 'ask':
        return this.#ask(effect.to, effect.introduction);
      case 'reply':
        this.#asked.get(effect.token)?.done(effect.answer);
        this.#asked.delete(effect.token);
        return;
      case 'persist':
        return this.#save(effect);
      case 'speak':
        this.#ports.log.info({ ...this.present, roster: undefined }, 'this acceptor speaks from now on');
        return this.#ports.onVoting();
      case 'refuse':
        this.#failAsked();
        return this.#ports.onRefused(effect.refusal, effect.finding);
      case 'note':
        return this.#note(effect.note);
      default:
        assertNever(effect);
    }
  }

  /**
   * Writes the roster state, and retries while space or descriptors are lacking. Waiting is safe: the old file is
   * intact, no message that depends on the new state has been sent, and later writes wait for this one.
   */
  #save(effect: RosterEffect & { kind: 'persist' }): void {
    const { save, clock, onFatal } = this.#ports;
    this.#saving = save(effect.state).then(
      () => {
        this.#shortage.end();
        this.#step({ kind: 'persisted', token: effect.token });
      },
      (error: unknown) => {
        if (!isShortage(error)) return onFatal(error);
        this.#shortage.begin({ cause: messageOf(error) });
        clock.after(SAVE_AGAIN_MS, () => {
          if (!this.#isClosed) this.#save(effect);
        });
      },
    );
  }

  #ask(to: number, introduction: Introduction): void {
    const asking = this.#ports.ask(to, introduction).then(
      (answer) => {
        this.#failures.delete(to);
        this.#step({ kind: 'answered', from: to, answer });
      },
      (error: unknown) => {
        // NOT_FOUND deserves no warning. The peer is running but has no journal for this configuration (R17): it is a
        // standby, which logs that itself, or has deleted the closed journal.
        const level = error instanceof SynodError && error.code === 'NOT_FOUND' ? 'info' : 'warn';
        this.#noteFailure(to, messageOf(error), level);
      },
    );
    this.#asking.add(asking);
    void asking.finally(() => this.#asking.delete(asking));
  }

  #noteFailure(to: number, why: string, level: 'info' | 'warn'): void {
    // Log an error only when it changes, because introductions are retried four times a second.
    if (this.#failures.get(to) === why) return;
    this.#failures.set(to, why);
    this.#ports.log[level]({ acceptor: to, error: why }, `acceptor ${to} does not answer an introduction`);
  }

  #failAsked(): void {
    for (const waiter of this.#asked.values())
      waiter.failed(new SynodError('UNAVAILABLE', `acceptor ${this.#settings.acceptor} is ending`));
    this.#asked.clear();
  }

  #note(note: RosterNote): void {
    const { log } = this.#ports;
    switch (note.kind) {
      case 'roster-pending':
        return log.info({ roster: formatDisks(note.disks) }, 'the roster is stored, pending');
      case 'roster-complete':
        return log.info({ roster: formatDisks(note.disks) }, 'the roster is complete');
      case 'start-remembered':
        return log.info({ by: note.by, start: note.start }, 'another acceptor remembers this start');
      case 'foreign':
        return log.warn(
          { acceptor: note.acceptor, disk: note.disk },
          `acceptor ${note.acceptor} introduced itself with a disk or roster that does not belong to this cluster; it does not count`,
        );
      default:
        assertNever(note);
    }
  }
}

/** Builds the UNAVAILABLE error that callers get from an acceptor that may not vote. */
export function unavailable(own: Pick<RosterSettings, 'acceptor' | 'disk'>, refusal: Refusal): SynodError {
  return new SynodError('UNAVAILABLE', forCaller(own, refusal));
}
