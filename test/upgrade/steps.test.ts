/** Goal: the upgrade steps of CHANGELOG.md for `npm start` work as written. Method: that script and synodctl, on the directories of both releases. */
import { execFileSync } from 'node:child_process';
import { rmSync } from 'node:fs';
import { describe, expect, test } from '@jest/globals';
import { synodctl } from '../support/cluster.ts';
import { data, folder, portBase, ready, start } from '../support/started.ts';
import { released } from '../support/released.ts';

/** Both releases ran two learners, and a folder keeps its number. */
const MEMBERS = 7;

describe.each(['0.1.0.tgz', '0.2.0-killed.tgz'])('the directory %s', (archive) => {
  test('starts with no new flag, and then with TLS, which it never had', async () => {
    rmSync(data, { recursive: true, force: true });
    execFileSync('tar', ['-xzf', released(archive), '--no-same-owner', '-C', folder]);
    const written = [];
    for (const flags of [[], ['--tls']]) {
      const run = start(...flags);
      await ready(run, MEMBERS);
      expect(await synodctl(portBase, ['status'])).toMatchObject({ code: 0, out: expect.stringContaining('OK') });
      written.push(`written in start ${written.length + 1}`);
      expect(await synodctl(portBase, ['propose', '--log', 'upgraded', written.at(-1)!])).toMatchObject({ code: 0 });
      const { out } = await synodctl(portBase, ['log', '--log', 'upgraded']);
      expect(out.match(/written in start \d/g)).toEqual(written);
      run.child.kill('SIGINT');
      expect(await run.ended).toMatchObject({ code: 0 });
    }
  });
});
