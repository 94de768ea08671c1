/** What the follower reports is what the files of its backup allow. Only their names matter here. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from '@jest/globals';
import { Reporter, SURVEY_MS_MAX } from '../../../services/backup/reporter.ts';
import { readCatalog, segmentName, snapshotName } from '#shared/backup/catalog.ts';
import { writeLabel } from '#shared/backup/label.ts';
import { openTarget } from '#shared/backup/target.ts';
import { createLogger } from '#shared/process/telemetry/logger.ts';
import { ManualClock } from '../../support/manual-clock.ts';

const LISTING_MS = 12_000;

const folder = mkdtempSync(join(tmpdir(), 'synod-reporter-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

test('reports follow new segments without a listing, and end before a file that is lost', async () => {
  const target = await openTarget(folder);
  const clock = new ManualClock();
  const counts = { segments: 0, snapshots: 0, gaps: 0, failures: 0, lost: 0, removed: 0 };
  let [said, listings] = ['', 0];
  const follower = {
    cluster: undefined as string | undefined,
    counts,
    restorableAt: undefined as number | undefined,
    failure: undefined,
    // A listing takes as long as that of a large backup.
    survey: () => (listings++, clock.advance(LISTING_MS), readCatalog(target)),
  };
  const reporter = new Reporter({
    follower,
    where: target.where,
    expect: () => Promise.resolve(),
    send: ({ ageMs, bytes, spans }) => {
      said = `${spans.map(({ fromMs, toMs }) => `${fromMs}-${toMs}`).join(' ')}, ${ageMs} ms, ${bytes} bytes`;
      return Promise.resolve();
    },
    log: createLogger({ role: 'backup', id: 1, level: 'silent' }),
    clock,
    unixMs: () => clock.now(),
  });
  const reported = (): Promise<string> => reporter.report().then(() => said);
  async function segmentAfter(ms: number, completes?: number): Promise<string> {
    clock.advance(ms);
    const number = ++counts.segments;
    const name = segmentName({ number, time: clock.now(), isGap: number === 1, completes });
    await target.put(name, [Buffer.alloc(1)]);
    if (number > 1) follower.restorableAt = clock.now();
    return name;
  }

  await writeLabel(target, { cluster: 'prod', writer: 'w', first: 1 });
  await segmentAfter(1_000);
  expect(await reported()).toBe('');
  await target.put(snapshotName(1), [Buffer.alloc(100)]);
  await segmentAfter(1_000, 1);
  follower.cluster = 'prod';
  expect(await reported()).toBe('2000-2000, 12000 ms, 102 bytes');
  await segmentAfter(1_000);
  clock.advance(500);
  expect(await reported()).toBe('2000-15000, 500 ms, 102 bytes');
  const late = await segmentAfter(84_500);
  expect([await reported(), listings]).toEqual(['2000-15000 100000-100000, 0 ms, 102 bytes', 1]);

  await target.remove(late);
  await segmentAfter(SURVEY_MS_MAX);
  expect(await reported()).toBe('2000-15000, 697000 ms, 104 bytes');
});
