/** Goal: `--open` shows the run that the seed makes without it, also with a planted fault. Method: the command, as a process. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import type { Overview } from '../../../services/console/api/overview.ts';
import type { Listing } from '../../../services/console/api/proposals.ts';
import type { FeedLine } from '../../../services/console/api/protocol.ts';
import { readRecording } from '#shared/ops/trace/recording.ts';
import type { Recording } from '#shared/ops/trace/recording.ts';
import { open } from '../../support/console-http.ts';
import { ROOT, built, eventually, runToEnd, scratch } from '../../support/cluster.ts';

const MAIN = join(ROOT, 'test/sim/main.ts');
const { path: folder, remove } = scratch();

beforeAll(built);
afterAll(remove);

async function firstOf(url: string, feed: string): Promise<unknown> {
  const input = await open(url, `api/${feed}`);
  try {
    for await (const line of createInterface({ input })) {
      const { value, error } = JSON.parse(line) as FeedLine<unknown>;
      expect(error).toBeUndefined();
      if (value !== undefined) return value;
    }
    throw new Error(`the feed ${feed} ended without a value`);
  } finally {
    input.destroy();
  }
}

interface Opened {
  readonly out: string;
  readonly recording: Recording;
  readonly overview: Overview;
  readonly listing: Listing;
}

/** What the command prints, the recording that its console serves, and what the two views show at its end. */
async function opened(...args: string[]): Promise<Opened> {
  const child = spawn(process.execPath, [MAIN, ...args, '--open'], { cwd: folder });
  const ended = once(child, 'close');
  let out = '';
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', (text: string) => (out += text));
  try {
    await eventually('the console runs', () => out.includes('Ctrl-C') || child.exitCode !== null, 500_000);
    expect(out).toContain('The console shows it');
    const [signInUrl = '', url = '', token = ''] = /(http:\S+)#token=(\S+)/.exec(out) ?? [];
    expect(await (await fetch(url)).text()).toContain('<title>Synod</title>');
    const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' };
    const session = await fetch(`${url}api/session`, { method: 'POST', headers, body: '{}' });
    const name = /^\S+\.jsonl/m.exec(out)![0];
    expect(await session.json()).toMatchObject({ source: 'recording', name: { en: name } });
    const overview = (await firstOf(signInUrl, 'overview')) as Overview;
    const listing = (await firstOf(signInUrl, 'proposals.list')) as Listing;
    return { out, recording: await readRecording(join(folder, name)), overview, listing };
  } finally {
    child.kill('SIGTERM');
    await ended;
  }
}

const verdictOf = (out: string): string | undefined => /^seed \d+: .*/m.exec(out)?.[0];

test('a seed runs as it does without --open, and its recording has all roles and the faults', async () => {
  const { out, recording, overview, listing } = await opened('--seed', '3');
  expect(verdictOf(out)).toContain('nothing was broken');
  expect(verdictOf(out)).toBe(verdictOf((await runToEnd([MAIN, '--seed', '3'])).out));
  const { events, remarks } = recording;
  expect(out).toContain(`has all ${events.length} events`);
  expect(events.map(({ kind }) => kind)).toEqual(expect.arrayContaining(['proposed', 'voted', 'chosen', 'applied']));
  // The clocks of the nodes drift and jump; the recording has the time of the world.
  expect(events.filter(({ wallMs }, i) => wallMs < (events[i - 1]?.wallMs ?? 0))).toEqual([]);
  expect(remarks.map(({ remark }) => remark).join('\n')).toMatch(/of the plan: [^]* ends\n[^]* starts again\n/);
  expect(remarks.at(-1)?.remark).toBe('seed 3: nothing was broken');
  expect(new Set(overview.members.map(({ role }) => role))).toEqual(new Set(['proposer', 'acceptor', 'learner']));
  expect(overview.logs.shown.some(({ chosen }) => chosen > 0)).toBe(true);
  expect(overview.verdict.why.en).toContain('seed 3: nothing was broken');
  expect(
    overview.hearings.filter(
      ({ from, to, state }) => state === 'unheard' && from.role === 'learner' && to.role === 'proposer',
    ),
  ).toEqual([]);
  // The newest proposal is featured, whatever became of it.
  expect(listing.featured?.row).toEqual(listing.rows[0]);
  expect(listing.rows).toContainEqual(expect.objectContaining({ outcome: 'chosen', isPartial: false }));
  expect(listing.notices[0]?.told.en).toBe('seed 3: nothing was broken');
});

test('with a planted fault, the first seed that finds it is opened, and its recording ends in the violation', async () => {
  const { out, recording } = await opened('--fault', 'a phase-2 quorum one too small');
  const last = recording.remarks.at(-1)!;
  expect(last.remark).toMatch(/^seed \d+: \w+: /);
  expect(verdictOf(out)).toContain(last.remark);
  expect(recording.events.at(-1)!.wallMs).toBeLessThanOrEqual(last.wallMs);
  // The control: that seed passes without the fault.
  const seed = /\d+/.exec(last.remark)![0];
  expect((await runToEnd([MAIN, '--seed', seed])).out).toContain('nothing was broken');
});

test.each([
  [['--open'], '--open needs --seed or --fault'],
  [['--open', '--fault', 'a '], '--fault must name one fault'],
])('%j is refused', async (args, why) => {
  expect(await runToEnd([MAIN, ...args])).toMatchObject({ code: 2, err: expect.stringContaining(why) });
});
