/**
 * Routes of the "Try to break it" view. Manual faults and tours exclude each other, because a tour's claims hold only
 * if nobody else disrupts the cluster.
 */
import * as z from 'zod';
import { SynodError, messageOf } from '#shared/base/errors.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { checkCluster, DEMOS } from '#shared/ops/demo/demos.ts';
import type { Demo } from '#shared/ops/demo/demos.ts';
import { withPresentAcceptors } from '#shared/ops/gather.ts';
import { keyOf } from '../api/overview.ts';
import { LINK_FAULTS, MEMBER_FAULTS, TOURS } from '../api/play.ts';
import type { PlayApi, TourOffer } from '../api/play.ts';
import type { Nothing } from '../api/protocol.ts';
import { SharedPlayground } from './play/playground.ts';
import { RunningTour } from './play/tour.ts';
import { changes } from './polled.ts';
import type { Call, Routes, ConsoleContext } from './route.ts';
import { memo } from '#shared/process/memo.ts';
import { text } from './language.ts';

/** How long the probe or a tour keeps running after the last page has closed. */
const GRACE_MS = DEFAULT_TIMING.idleMs / 2;

const NOTHING = z.strictObject({});
const WHO = z.strictObject({ role: z.enum(['proposer', 'acceptor', 'learner']), id: z.int().min(1).max(1_000) });
const FAULT_SPEC = z.union([
  z.strictObject({ kind: z.enum(MEMBER_FAULTS), member: WHO }),
  z
    .strictObject({ kind: z.enum(LINK_FAULTS), member: WHO, to: WHO })
    .refine(({ member, to }) => keyOf(member) !== keyOf(to), 'a link has two different ends'),
]);
const FAULT_ID = z.string().regex(/^[\w.-]{1,64}$/);

export function playRoutes(context: ConsoleContext): Routes<PlayApi> {
  const ground = new SharedPlayground(context);
  let tour: RunningTour | undefined;
  const players = new Audience(GRACE_MS, () => ground.stopProbe());
  const tourViewers = new Audience(GRACE_MS, () => void tour?.stop(text('No page showed it any more.')));
  const { act, idle } = createActionQueue(context.stopping);
  const offers = memo(() => offersOf(context), 1_000);
  const requireNoTour = (): void => {
    if (tour?.isRunning === true)
      throw new SynodError('FAILED_PRECONDITION', `the tour "${tour.shown.name}" is running: finish or stop it first`);
  };
  context.onStop?.(async () => {
    await idle();
    await tour?.stop(text('The console has stopped.'));
    await ground.stop(true);
  });
  const follow = <T>(audience: Audience, look: () => Promise<T>) => ({
    kind: 'feed' as const,
    input: NOTHING,
    // Check for changes to send at this interval. Members are polled less often, because their responses are cached.
    run: (_: Nothing, { signal }: Call) => audience.of(changes(2 * DEFAULT_TIMING.heartbeatMs, look, signal)),
  });
  return {
    play: follow(players, () => ground.show(tour?.isRunning === true ? tour.shown.name : null)),
    'play.start': act(NOTHING, async () => {
      requireNoTour();
      await ground.start();
      players.expect();
    }),
    'play.stop': act(NOTHING, () => ground.stop()),
    'play.hurt': act(FAULT_SPEC, async (hurt) => {
      requireNoTour();
      await ground.inject(hurt);
    }),
    'play.heal': act(z.strictObject({ id: FAULT_ID.optional() }), async ({ id }) => {
      requireNoTour();
      await ground.heal(id);
    }),
    tours: { kind: 'query', input: NOTHING, run: offers },
    tour: follow(tourViewers, () => Promise.resolve({ tour: tour?.shown ?? null })),
    'tour.start': act(z.strictObject({ name: z.enum(TOURS) }), async ({ name }) => {
      requireNoTour();
      await ground.requireNoFault();
      const reach = await stageOf(context);
      await checkCluster(name, DEMOS[name] as Demo, reach);
      ground.stopProbe();
      tour = new RunningTour(name, DEMOS[name] as Demo, reach);
      tourViewers.expect();
    }),
    'tour.next': act(z.strictObject({ played: z.int().min(0).max(100) }), ({ played }) => {
      if (tour === undefined) throw new SynodError('FAILED_PRECONDITION', 'no tour is running: start one');
      tour.next(played);
    }),
    'tour.stop': act(NOTHING, () => tour?.stop(text('It was stopped.'))),
  };
}

/** The maximum number of queued actions. */
const WAITING_MAX = 16;

/**
 * Returns `act`, which builds routes that run one at a time, so that an action's checks still hold when it takes
 * effect. `idle` waits for all queued actions.
 */
function createActionQueue(stopping: AbortSignal) {
  let last: Promise<unknown> = Promise.resolve();
  let waiting = 0;
  const act = <Input>(input: z.ZodType<Input>, run: (input: Input) => Promise<void> | void) => ({
    kind: 'act' as const,
    right: 'faults' as const,
    input,
    run: async (given: Input): Promise<Nothing> => {
      if (waiting >= WAITING_MAX)
        throw new SynodError('RESOURCE_EXHAUSTED', `${WAITING_MAX} actions are waiting already: try again soon`);
      waiting++;
      const done = last.then(() => {
        if (stopping.aborted) throw new SynodError('UNAVAILABLE', 'the console is stopping');
        return run(given);
      });
      last = done.catch(() => undefined).finally(() => waiting--);
      await done;
      return {};
    },
  });
  return { act, idle: () => last };
}

/** Returns the members for a tour, with the long timeout so that a slow member does not fail the tour. */
async function stageOf(context: ConsoleContext) {
  return withPresentAcceptors({ ...(await context.reach()), timeoutMs: context.callTimeoutMs }, { standbys: false });
}

async function offersOf(context: ConsoleContext): Promise<TourOffer[]> {
  const reach = await stageOf(context);
  return Promise.all(
    TOURS.map(async (name) => {
      const demo = DEMOS[name] as Demo;
      return { name, about: demo.about, refusal: await checkCluster(name, demo, reach).then(() => null, messageOf) };
    }),
  );
}

/**
 * Counts the pages that follow a feed, and calls `onGone` when there have been none for a while, so that background
 * work can stop.
 */
export class Audience {
  readonly #graceMs: number;
  readonly #onGone: () => void;
  #pages = 0;
  #timer: NodeJS.Timeout | undefined;

  /** `graceMs` is how long to wait for a page to come back, for example after a reload or a visit to another view. */
  constructor(graceMs: number, onGone: () => void) {
    this.#graceMs = graceMs;
    this.#onGone = onGone;
  }

  /** Passes a feed through, and counts it as a page while it is open. */
  async *of<T>(feed: AsyncIterable<T>): AsyncGenerator<T> {
    this.#pages++;
    this.expect();
    try {
      yield* feed;
    } finally {
      this.#pages--;
      this.expect();
    }
  }

  /** Restarts the grace period if no page is following the feed. */
  expect(): void {
    clearTimeout(this.#timer);
    if (this.#pages === 0) this.#timer = setTimeout(this.#onGone, this.#graceMs).unref();
  }
}
