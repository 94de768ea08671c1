/**
 * Keeps the console open in a real browser, and prints what that costs.
 *
 *   node scripts/run.mjs test/console/watch.ts --minutes 60                  "Proposals", on real processes under a light load
 *   node scripts/run.mjs test/console/watch.ts --minutes 1 --rate 1000       the same with so many proposals a second
 *   node scripts/run.mjs test/console/watch.ts --kills 20                    how soon "Overview" reports a killed leader
 *
 * It fails if the page has errors or stands still for a minute, or if the last minute takes more memory than minute 20: see GROWTH_MAX.
 *
 * The console's server runs in this process, so "server" includes the client, and what drives the browser.
 */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import type { Page } from 'playwright-core';
import { packageFile } from '#shared/process/package-files.ts';
import { startCluster } from '../../services/local/cluster.ts';
import type { Cluster } from '../../services/local/cluster.ts';
import { connect } from '#shared/client/index.ts';
import type { SynodClient } from '#shared/client/index.ts';
import { scratch } from '../support/cluster.ts';
import { launchBrowser, openTab, testConsole } from './browser.ts';
import { timeKills } from './kills.ts';

const ROLES = ['proposer', 'acceptor', 'learner'] as const;
const LOG = 'watched';
/** Proposals a second of the light load. */
const LIGHT = 8;
/** Limit for the bursts of a second in which they are made. */
const BURSTS_MAX = 100;
/** Under the light load, what the acceptors remember is full after about 17 minutes. */
const WARM_MINUTES = 20;
/** After that. In the rest of an hour, 10 MiB are 500 bytes for each proposal. */
const GROWTH_MAX = { 'page MiB': 2, 'server MiB': 10, 'DOM nodes': 1_000 } as const;
type Sizes = Readonly<Record<keyof typeof GROWTH_MAX, number>>;
const SIZES = Object.keys(GROWTH_MAX) as (keyof Sizes)[];

/** Counts the frames of the page, and those that came later than one and a half frames of 60 a second. */
const COUNT_FRAMES = `{
  globalThis.counted = { frames: 0, late: 0 };
  let last = performance.now();
  const frame = (now) => {
    counted.frames++;
    if (now - last > 25) counted.late++;
    last = now;
    requestAnimationFrame(frame);
  };
  requestAnimationFrame(frame);
}`;

/** Where the console finds its members, and how much has been sent to it. */
interface Load {
  readonly endpoints: string;
  readonly unit: string;
  sent: number;
}

const { values } = parseArgs({
  options: { minutes: { type: 'string', default: '1' }, rate: { type: 'string' }, kills: { type: 'string' } },
});
const minutes = Number(values.minutes);
const rate = values.rate === undefined ? undefined : Number(values.rate);
const kills = values.kills === undefined ? undefined : Number(values.kills);
if (![minutes, rate ?? 1, kills ?? 1].every((each) => each > 0))
  throw new Error('--minutes, --rate and --kills take numbers above 0');
if (kills !== undefined && rate !== undefined) throw new Error('give --rate or --kills, not both');
setFlagsFromString('--expose-gc');
const collect = runInNewContext('gc') as () => void;
const stop = new AbortController();
process.once('SIGINT', () => stop.abort());
const undo: (() => unknown)[] = [];

try {
  const { path, remove } = scratch();
  undo.push(remove);
  const cluster = await startCluster({ data: join(path, 'data'), portBase: 'free', restart: false });
  undo.push(() => cluster.stop());
  const client = connect({ proposers: cluster.addresses('proposer'), learners: [], timeoutMs: 30_000 });
  undo.push(() => client.close());
  await client.propose(LOG, 'the first');
  const load = loadOf(cluster, client, rate ?? LIGHT);
  const page = packageFile('dist/services/console/static');
  const served = await testConsole({ SYNOD_ENDPOINTS: load.endpoints }, { page });
  undo.push(() => served.close());
  const browser = await launchBrowser();
  undo.push(() => browser.close());
  const tab = await openTab(browser, `${served.url}#/${kills === undefined ? 'proposals' : 'overview'}`);
  if (kills === undefined) await watch(tab.page, load);
  else await timeKills({ page: tab.page, cluster, client, log: LOG, signal: stop.signal }, kills);
  if (tab.troubles.length > 0) throw new Error(`the page had errors: ${tab.troubles.join('; ')}`);
} finally {
  stop.abort();
  for (const step of undo.reverse()) await step();
}

function pause(ms: number): Promise<void> {
  return sleep(ms, undefined, { signal: stop.signal }).catch(() => undefined);
}

function loadOf(cluster: Cluster, client: SynodClient, aSecond: number): Load {
  const burst = Math.ceil(aSecond / BURSTS_MAX);
  const places = ROLES.flatMap((role) => cluster.addresses(role).map((address) => `${role}=${address}`));
  const load = { endpoints: places.join(','), unit: 'proposals/s', sent: 0 };
  void (async () => {
    while (!stop.signal.aborted) {
      const proposals = Array.from({ length: burst }, () =>
        client.propose(LOG, `value ${load.sent}`).then(
          () => load.sent++,
          (error: unknown) => stop.signal.aborted || process.stderr.write(`${String(error)}\n`),
        ),
      );
      await Promise.all([...proposals, pause((1_000 * burst) / aSecond)]);
    }
  })();
  return load;
}

async function watch(page: Page, load: Load): Promise<void> {
  await page.locator('.proposals-list').waitFor();
  const tools = await page.context().newCDPSession(page);
  await tools.send('Performance.enable');
  const measure = async (): Promise<(name: string) => number> => {
    const { metrics } = await tools.send('Performance.getMetrics');
    return (name) => metrics.find((metric) => metric.name === name)?.value ?? NaN;
  };
  const counted = (): Promise<{ frames: number; late: number }> => page.evaluate('({ ...globalThis.counted })');
  const print = (cells: readonly string[]): unknown =>
    process.stdout.write(`${cells.map((cell) => cell.padStart(13)).join('')}\n`);
  const isCounted = rate !== undefined;
  const framesHead = isCounted ? ['frames/s', 'late frames', 'script ms/fr', 'all ms/fr'] : [];
  print(['minute', ...SIZES, 'newest slot', load.unit, ...framesHead]);
  if (isCounted) await page.evaluate(COUNT_FRAMES);
  const newestSlot = (): Promise<string> =>
    page.evaluate(`document.querySelector('.proposals-list a span')?.textContent ?? '–'`);
  const sizes: Sizes[] = [];
  for (let minute = 0; minute < minutes && !stop.signal.aborted;) {
    const length = Math.min(1, minutes - minute);
    const [before, sent, framesBefore, slotBefore] = [await measure(), load.sent, await counted(), await newestSlot()];
    await pause(length * 60_000);
    minute += length;
    const [after, sentAfter, framesAfter] = [await measure(), load.sent, await counted()];
    const grown = (name: string): number => after(name) - before(name);
    const [seconds, frames] = [grown('Timestamp'), framesAfter.frames - framesBefore.frames];
    const perFrame = ['ScriptDuration', 'TaskDuration'].map((name) => ((grown(name) * 1_000) / frames).toFixed(2));
    await tools.send('HeapProfiler.collectGarbage');
    collect();
    const collected = await measure();
    const size = {
      'page MiB': mebibytes(collected('JSHeapUsedSize')),
      'server MiB': mebibytes(process.memoryUsage().heapUsed),
      'DOM nodes': collected('Nodes'),
    };
    sizes.push(size);
    const slot = await newestSlot();
    print([
      ...[String(minute), ...SIZES.map((name) => String(size[name])), slot, ((sentAfter - sent) / seconds).toFixed(0)],
      ...(isCounted ? [(frames / seconds).toFixed(1), String(framesAfter.late - framesBefore.late), ...perFrame] : []),
    ]);
    if (slot === slotBefore && seconds > 30) throw new Error(`the page stood still at the slot ${slot.trim()}`);
  }
  requireNoGrowth(sizes[WARM_MINUTES - 1], sizes.at(-1));
}

function mebibytes(bytes: number): number {
  return Number((bytes / 2 ** 20).toFixed(1));
}

function requireNoGrowth(warm: Sizes | undefined, last: Sizes | undefined): void {
  if (warm === undefined || last === undefined || warm === last) {
    process.stdout.write(`Memory is not judged: that takes more than ${WARM_MINUTES} minutes.\n`);
    return;
  }
  // Written so that a figure that is missing fails, too.
  for (const name of SIZES)
    if (!(last[name] - warm[name] <= GROWTH_MAX[name]))
      throw new Error(`${name} grew from ${warm[name]} to ${last[name]}: the limit is ${GROWTH_MAX[name]} more`);
  process.stdout.write(`Memory stayed within its limits after minute ${WARM_MINUTES}.\n`);
}
