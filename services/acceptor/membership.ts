/**
 * Runs the roster machine (R5): reads and writes its state, carries its questions to the other acceptors, and opens the gate
 * that everything but introductions waits at.
 */
import { assertNever } from '../../shared/base/assert.ts';
import { messageOf, SynodError } from '../../shared/base/errors.ts';
import type {
  Disks,
  Introduction,
  IntroductionAnswer,
  Remembered,
  RosterState,
} from '../../shared/membership/introduction.ts';
import { disksOf, formatDisks, sameDisks } from '../../shared/membership/introduction.ts';
import { explain, foreignLearner, forCaller, isRefusal } from '../../shared/membership/refusals.ts';
import type { Refusal } from '../../shared/membership/refusals.ts';
import { RosterKeeper } from '../../shared/membership/roster.ts';
import type {
  Finding,
  Greeting,
  RosterEffect,
  RosterEvent,
  RosterNote,
  RosterSettings,
  Standing,
} from '../../shared/membership/roster.ts';
import type { Clock, Random } from '../../shared/base/clock.ts';
import { isShortage } from '../../shared/base/disk.ts';
import { Shortage } from '../../shared/base/shortage.ts';
import type { Log } from '../../shared/base/log.ts';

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
  /** From now on this acceptor may promise, vote and answer reads. */
  readonly onVoting: () => void;
  /** The process must end, once what was answered before has left. */
  readonly onRefused: (refusal: Refusal, finding?: Finding) => void;
  /** The state cannot be made durable, or an invariant broke: the process must end at once (R4). */
  readonly onFatal: (error: unknown) => void;
}

/** A roster that found no space is written again after this. Milliseconds. */
const SAVE_AGAIN_MS = 250;
/** An empty disk is worth a warning after this; in a new cluster, init usually comes sooner. Milliseconds. */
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
  /** Why the last question to an acceptor failed. */
  readonly #failures = new Map<number, string>();
  /** The learners that were refused for another roster. */
  readonly #foreign = new Set<number>();
  #token = 0;
  /** When to warn if the disk is still empty; never before the start, or a second time. */
  #warnAt = Infinity;
  #stopping = false;
  #isClosed = false;
  /** The write that is under way, or the last one. */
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

  /** This start of the acceptor. */
  get present(): Introduction {
    return this.#keeper.present;
  }

  /** What others should remember if this start reports `position`. */
  recordAt(position: number): Remembered {
    return this.#keeper.recordAt(position);
  }

  /** Why this acceptor does not take part; undefined if it does. */
  get refusal(): Refusal | undefined {
    if (this.#stopping) return { kind: 'stopping' };
    const { standing } = this;
    return standing.kind === 'speaking' ? undefined : standing.refusal;
  }

  /** The same for an operator, with the acceptors that it cannot reach. */
  get silentBecause(): string | undefined {
    const { refusal } = this;
    if (refusal === undefined) return undefined;
    const failures = this.standing.kind === 'waiting' ? [...this.#failures] : [];
    return [explain(this.#settings, refusal), ...failures.map(([id, why]) => `acceptor ${id}: ${why}`)].join('; ');
  }

  /** R5: promises, votes and reads pass here. */
  admit(): void {
    const { refusal } = this;
    if (refusal !== undefined) throw unavailable(this.#settings, refusal);
  }

  /** First, once. `position` is the newest one found on the disk. A majority of each group of `learners` must answer before it speaks. */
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

  /** Init hands over the first roster. */
  initialise(disks: Disks): void {
    this.#step({ kind: 'initialise', disks });
  }

  /** Another acceptor introduces itself; answered whatever this one's own standing. */
  introduce(introduction: Introduction, isDoubted = false): Promise<IntroductionAnswer> {
    return new Promise((done, failed) => {
      const token = this.#token++;
      this.#asked.set(token, { done, failed });
      this.#step({ kind: isDoubted ? 'asked-in-doubt' : 'asked', introduction, token });
      // A machine that was closed, or that refused, answers nothing more.
      if (this.#isClosed || this.standing.kind === 'refused') this.#failAsked();
    });
  }

  /**
   * R5: lets a learner in. What it remembers may prove that this disk is older than it once was, which ends the process. Throws
   * FAILED_PRECONDITION for a learner of another roster, and UNAVAILABLE as `admit` does.
   */
  admitLearner(greeting: Greeting): void {
    const { learner, roster } = greeting;
    const mine = disksOf(this.present.roster);
    // The record of such a learner is about another disk, and says nothing against this one.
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

  /** This start no longer waits for the learners that leave the cluster. Returns whether it waited for one of them. */
  excuse(isLeaving: (learner: number) => boolean): boolean {
    const learners = this.#keeper.missingLearners.filter(isLeaving);
    if (learners.length > 0) this.#ports.log.warn({ learners }, 'an operator has this start go on without learners');
    for (const learner of learners) this.#step({ kind: 'excuse', learner });
    return learners.length > 0;
  }

  /** R17: its configuration is closed. */
  onClosed(): void {
    this.#step({ kind: 'closed' });
  }

  /** From now on nothing but introductions is answered. */
  silence(): void {
    this.#stopping = true;
  }

  /** Tells the others how far the journal came. Resolves when they answered or cannot be reached. */
  async announce(): Promise<void> {
    this.#step({ kind: 'announce', position: this.#ports.position() });
    await Promise.all(this.#asking);
  }

  /** Waits for the write that is under way, and begins no other: the files of the roster may be deleted next. */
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

  /** Without space nothing is lost but time: the old state stands, nothing that depends on the new one was said, and the next waits. */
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
        // It runs, and has no part in this configuration (R17): it is a standby, which says so itself, or has deleted a closed journal.
        const level = error instanceof SynodError && error.code === 'NOT_FOUND' ? 'info' : 'warn';
        this.#noteFailure(to, messageOf(error), level);
      },
    );
    this.#asking.add(asking);
    void asking.finally(() => this.#asking.delete(asking));
  }

  #noteFailure(to: number, why: string, level: 'info' | 'warn'): void {
    // The same again, four times a second, helps nobody.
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

/** What a caller is told by an acceptor that does not take part. */
export function unavailable(own: Pick<RosterSettings, 'acceptor' | 'disk'>, refusal: Refusal): SynodError {
  return new SynodError('UNAVAILABLE', forCaller(own, refusal));
}
