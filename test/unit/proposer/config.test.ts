/** Goal: a default that depends on another setting follows it. Method: flags are read as at a start. */
import { expect, test } from '@jest/globals';
import { proposerSettings, silenceMsOf } from '../../../services/proposer/config.ts';
import { loadConfig } from '#shared/process/config/load.ts';

const MEMBERS =
  '--cluster c --id 1 --listen 127.0.0.1:1 --acceptors 1=h:1,2=h:2,3=h:3 --proposers 1=h:4 --learners 1=h:5';

function silenceWith(flags: string): number {
  const argv = `${MEMBERS} ${flags}`.trim().split(' ');
  const loaded = loadConfig(proposerSettings, { name: 'synod-proposer', summary: '', argv, env: {} });
  return loaded.kind === 'help' ? NaN : silenceMsOf(loaded.config);
}

test.each([
  ['', 300],
  ['--heartbeat-interval 20ms', 300],
  ['--heartbeat-interval 200ms', 600],
  ['--heartbeat-interval 200ms --peer-silence-min 400ms', 400],
])('with "%s", a peer may be silent for %i ms', (flags, ms) => {
  expect(silenceWith(flags)).toBe(ms);
});

test('a silence that is given must hold two heartbeats', () => {
  expect(() => silenceWith('--heartbeat-interval 200ms --peer-silence-min 300ms')).toThrow('two heartbeats');
});
