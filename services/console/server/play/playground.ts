/**
 * The playground, which all pages share: the probe, the introductory task, and the history of actions and their
 * effects.
 */
import { SynodError, messageOf } from '#shared/base/errors.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { withPresentAcceptors } from '#shared/ops/gather.ts';
import { nameOf, verbatim } from '#shared/ops/language.ts';
import type { Who } from '../../api/overview.ts';
import { SAMPLES_MAX } from '../../api/play.ts';
import type { ProbeSample, FaultSpec, Playground, TaskStep, TourName } from '../../api/play.ts';
import type { Text, Assessment } from '../../api/protocol.ts';
import { forPage } from '../overview/draw.ts';
import { lastKnown } from '../polled.ts';
import type { ConsoleContext } from '../route.ts';
import { FaultInjector } from './faults.ts';
import type { FaultList } from './faults.ts';
import { probe } from './probe.ts';
import { hintOf, outcomeOf, toTaskCluster, stepAfter } from './task.ts';
import type { TaskCluster } from './task.ts';
import { healedText, parseFaultId, faultText } from './words.ts';
import { memo } from '#shared/process/memo.ts';
import { text } from '../language.ts';

const STORY_MAX = 30;
const FAULTS_MAX = 100;

export class SharedPlayground {
  readonly #context: ConsoleContext;
  readonly #faults: FaultInjector;
  #look: () => Promise<FaultList>;
  /** The state of the acceptors when a page last requested it. */
  #cluster: TaskCluster | undefined;
  /**
   * Whether `#cluster` is newer than the last action. Probe samples are explained only while it is, since older data
   * would give a wrong explanation.
   */
  #freshness: 'fresh' | 'acting' | 'stale' = 'fresh';
  #probing: AbortController | undefined;
  #samples: ProbeSample[] = [];
  #step: TaskStep = 'spare';
  #outcome: Assessment = { health: 'unknown', text: text('No value is proposed yet.') };
  #story: Playground['story'] = [];
  /**
   * When the last action happened. The first probe result after an action is added to the history even if it is
   * unchanged, because "it still works" is the lesson.
   */
  #actedAtMs: number | undefined;

  constructor(context: ConsoleContext) {
    this.#context = context;
    this.#faults = new FaultInjector(context);
    this.#look = this.#newLook();
  }

  /** Returns the playground's current state. `tour` is the running tour, during which manual faults are refused. */
  async show(tour: TourName | null): Promise<Playground> {
    const look = this.#look;
    const { faults, disabled: unwilling, unreachable } = await look();
    const { overview } = await this.#context.poll();
    const seats = toTaskCluster(overview, faults);
    if (look === this.#look) {
      this.#cluster = seats;
      if (this.#freshness === 'stale') this.#freshness = 'fresh';
    }
    const names = nameOf(...unreachable);
    return {
      overview: forPage(overview),
      refusal: refusalOf(unwilling, tour !== null),
      tour,
      hasProcesses: this.#context.processes !== undefined,
      faults: faults.slice(0, FAULTS_MAX),
      faultsOmitted: Math.max(0, faults.length - FAULTS_MAX),
      faultsUnknown:
        unreachable.length === 0 ? null : text('No answer from {names}: faults there are not known.', { names }),
      acceptors: seats.acceptors,
      isProbing: this.#probing !== undefined,
      beats: this.#samples,
      step: this.#step,
      hint: hintOf(this.#step, seats),
      outcome: this.#outcome,
      story: this.#story,
    };
  }

  /** Throws unless every member responds and reports no injected fault. */
  async requireNoFault(): Promise<void> {
    const { faults, unreachable } = await this.#faults.look(this.#context.callTimeoutMs);
    const [fault] = faults;
    if (fault !== undefined)
      throw new SynodError(
        'FAILED_PRECONDITION',
        `a fault is in force (${fault.quote ?? fault.text.en}): heal all faults first`,
      );
    if (unreachable.length > 0)
      throw new SynodError('UNAVAILABLE', `no answer from ${nameOf(...unreachable).en}, so faults there are not known`);
  }

  async start(): Promise<void> {
    const reach = await withPresentAcceptors(await this.#context.reach(), { standbys: false });
    // On a restart, heal the console's faults, because the task's first step needs all acceptors up.
    if (this.#probing !== undefined) await this.#undo();
    this.#step = 'spare';
    if (this.#probing !== undefined) return;
    const probing = new AbortController();
    this.#probing = probing;
    this.#samples = [];
    this.#actedAtMs = 0;
    const signal = AbortSignal.any([probing.signal, this.#context.stopping]);
    probe(reach, { signal, onSample: (sample) => this.#onSample(sample) }).catch((error: unknown) => {
      this.stopProbe();
      this.#outcome = {
        health: 'bad',
        text: text('The console cannot propose values.'),
        quote: messageOf(error),
      };
      this.#addToStory(this.#outcome);
    });
  }

  stopProbe(): void {
    if (this.#probing === undefined) return;
    this.#probing.abort();
    this.#probing = undefined;
    if (this.#step !== 'done') this.#step = 'spare';
    this.#outcome = {
      health: 'unknown',
      text: text('The console has stopped proposing values.'),
    };
    this.#addToStory(this.#outcome);
  }

  /** Stops the probe and heals the console's faults. `isStopping` is true when the console itself is shutting down. */
  async stop(isStopping = false): Promise<void> {
    this.stopProbe();
    await this.#undo(isStopping);
  }

  async #undo(isStopping = false): Promise<void> {
    if (await this.#change(this.#faults.undo(isStopping))) this.#acted(text('Healed: the faults of this console.'));
  }

  async inject(hurt: FaultSpec): Promise<void> {
    await this.#change(this.#faults.inject(hurt));
    const fault = faultText(hurt);
    this.#acted(text('Fault: {fault}.', { fault }));
  }

  async heal(id: string | undefined): Promise<void> {
    const wasInForce = await this.#change(this.#faults.heal(id === undefined ? undefined : [id]));
    if (!wasInForce) return;
    const hurt = id === undefined ? null : parseFaultId(id);
    const fault = hurt === null ? (id === undefined ? text('all faults') : verbatim(id)) : healedText(hurt);
    this.#acted(text('Healed: {fault}.', { fault }));
  }

  async #change<T>(act: Promise<T>): Promise<T> {
    this.#freshness = 'acting';
    try {
      return await act;
    } finally {
      this.#freshness = 'stale';
      this.#look = this.#newLook();
    }
  }

  #acted(what: Text): void {
    this.#actedAtMs = Date.now();
    this.#addToStory({ health: 'unknown', text: what });
  }

  #onSample(sample: ProbeSample): void {
    this.#samples = [...this.#samples, sample].slice(-SAMPLES_MAX);
    if (this.#freshness !== 'fresh' || this.#cluster === undefined) return;
    const outcome = outcomeOf(sample, this.#cluster);
    // Only a value proposed after the action shows the action's effect.
    const isAnswer =
      this.#actedAtMs !== undefined && sample.atMs - sample.waitedMs > this.#actedAtMs + DEFAULT_TIMING.tickMs / 2;
    // For a stuck value, compare the texts: the reported cause can change while it stays stuck.
    const isNews =
      outcome.health === 'bad' ? outcome.text.en !== this.#outcome.text.en : outcome.health !== this.#outcome.health;
    if (isAnswer || isNews) {
      this.#addToStory(outcome);
      this.#actedAtMs = undefined;
    }
    this.#outcome = outcome;
    this.#step = stepAfter(this.#step, sample, this.#cluster);
  }

  #addToStory(told: Assessment): void {
    const number = (this.#story[0]?.number ?? 0) + 1;
    this.#story = [{ ...told, number, atMs: Date.now() }, ...this.#story].slice(0, STORY_MAX);
  }

  #newLook(): () => Promise<FaultList> {
    return lastKnown(
      // A hanging member delays the list of faults. Reuse a list up to this old, so that the overview in the same feed
      // keeps updating.
      DEFAULT_TIMING.callMs,
      memo(() => this.#faults.look(), DEFAULT_TIMING.tickMs),
    );
  }
}

function refusalOf(unwilling: readonly Who[], isTouring: boolean): Text | null {
  const members = nameOf(...unwilling);
  if (unwilling.length > 0)
    return text(
      'Faults are switched off at {members}, as they should be in production. To play, start a cluster with --faults: npm start -- --faults',
      { members },
    );
  return isTouring ? text('A tour is running. It has the cluster to itself until it ends.') : null;
}
