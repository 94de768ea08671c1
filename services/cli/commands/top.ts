/** `synodctl top` shows the activity of the whole cluster, and refreshes it every second. */
import { sleep } from '#shared/base/retry.ts';
import { realClock } from '#shared/process/clock.ts';
import { OK, contextOf } from '../context.ts';
import type { Context } from '../context.ts';
import type { Io, Screen } from '../io.ts';
import { gather } from '#shared/ops/gather.ts';
import { deduplicateProcesses } from '#shared/ops/member.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { nobodyAnswers } from './status.ts';
import { screenOf } from './top-screen.ts';
import type { Size } from './top-screen.ts';
import { viewOf } from './top-view.ts';
import type { Sample } from './top-view.ts';
import { clusterCommand } from '../declare.ts';
import { syntax } from '../flags.ts';
import type { FlagsOf, ClusterFlags } from '../flags.ts';
import { duration } from '../parse.ts';

/** The maximum number of logs to fetch from each member. */
const LOGS_MAX = 1_000;
/** The size of the screen if there is no terminal. */
const COLUMNS = 80;
const ROWS = 24;

const TOP_SYNTAX = syntax()
  .option('--once', 'print one screen after one interval, and exit')
  .option(
    '--interval <time>',
    'refresh interval, over which rates are measured (default 1s)',
    duration('--interval', 100, 3_600_000),
  );

type TopFlags = FlagsOf<typeof TOP_SYNTAX> & ClusterFlags;

export const topCommand = clusterCommand({
  name: 'top',
  summary: 'Show a live view of the cluster: roles, leaders, rates, latencies and queues.',
  details: 'Press q to quit.',
  examples: ['synodctl top', 'synodctl top --once --json'],
  takes: TOP_SYNTAX,
  async run(_args, options, context) {
    const { io, json } = context;
    const intervalMs = options.interval ?? DEFAULT_TIMING.tickMs;
    const { screen } = io;
    if (screen !== undefined && !json && options.once !== true) return live(options, context, intervalMs, screen);
    let before = await sample(options, context, intervalMs);
    for (let first = true; ; first = false) {
      await sleep(realClock, intervalMs, io.signal);
      if (io.signal.aborted) return OK;
      const now = await sample(options, context, intervalMs);
      const view = viewOf(before, now);
      before = now;
      context.print({ at: new Date().toISOString(), ...view }, () => [
        ...(first ? [] : ['']),
        ...screenOf(view, Date.now(), sizeOf(io, false)),
      ]);
      if (options.once === true)
        return now.members.every(({ response }) => typeof response === 'string')
          ? nobodyAnswers(context, now.members)
          : OK;
    }
  },
});

/** Redraws the screen until the user presses q or Ctrl-C, and then restores the terminal. */
async function live(options: TopFlags, context: Context, intervalMs: number, screen: Screen): Promise<number> {
  const quit = new AbortController();
  const signal = AbortSignal.any([quit.signal, context.io.signal]);
  const close = screen.open((key) => {
    if (key === 'q' || key === 'Q' || key === '\u0003') quit.abort();
  });
  try {
    let before: Sample | undefined;
    while (!signal.aborted) {
      const now = await until(signal, sample(options, context, intervalMs));
      if (now === undefined) break;
      screen.draw(screenOf(viewOf(before, now), Date.now(), sizeOf(context.io, true)));
      before = now;
      await sleep(realClock, intervalMs, signal);
    }
  } finally {
    close();
  }
  return OK;
}

function sizeOf({ screen, color }: Io, live: boolean): Size {
  return { columns: screen?.columns() ?? COLUMNS, rows: screen?.rows() ?? ROWS, live, color };
}

async function sample(options: TopFlags, context: Context, intervalMs: number): Promise<Sample> {
  // Look the members up again for each sample, because they come and go. The time limit below keeps a member that hangs
  // from delaying the next screen for long.
  const { endpoints } = await contextOf(options, context.io);
  const isPatient = options.once === true && options.timeout !== undefined;
  const timeoutMs = Math.min(context.timeoutMs, isPatient ? Infinity : Math.max(intervalMs, DEFAULT_TIMING.tickMs));
  // Take the time before asking: most members answer at once, even if one of them takes long.
  const at = performance.now();
  const members = await gather({ ...context, endpoints, timeoutMs }, { all: false, logsMax: LOGS_MAX });
  return {
    at,
    members: deduplicateProcesses(members),
    notFound: endpoints.notFound,
  };
}

/** Resolves with the result of `work`, or with undefined as soon as the signal is aborted. */
function until<T>(signal: AbortSignal, work: Promise<T>): Promise<T | undefined> {
  return Promise.race([
    work,
    new Promise<undefined>((resolve) => {
      const done = (): void => {
        resolve(undefined);
      };
      if (signal.aborted) done();
      else signal.addEventListener('abort', done, { once: true });
    }),
  ]);
}
