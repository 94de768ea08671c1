/** Goal: a learner that can call no proposer says so when a write fails. Method: the report and the look, each by itself, with real connections on loopback. */
import { expect, test } from '@jest/globals';
import { Commands } from '../../../services/learner/commands.ts';
import { Finishing } from '../../../services/learner/finishing.ts';
import { connect } from '../../../shared/client/index.ts';
import type { Directory } from '../../../shared/platform/discovery/directory.ts';
import type { MemberPorts } from '../../../shared/platform/member.ts';
import { silentLog } from '../../support/silent-log.ts';
import { FakeLog, deadAddress, fakeProposer } from '../client/fakes.ts';

/** The warnings of a learner with these proposers, when it looks twice. */
async function warningsWith(addresses: readonly string[]): Promise<string[]> {
  const warnings: string[] = [];
  const log = { ...silentLog, warn: (_fields: unknown, message: string) => warnings.push(message) };
  const plain = { towards: () => ({}) };
  const ports = { log, membership: plain, faults: plain } as unknown as MemberPorts;
  const directory = { members: new Map(addresses.entries()), stop: () => undefined } as unknown as Directory;
  const finishing = new Finishing(directory, ports, () => undefined);
  try {
    for (const _write of [1, 2]) await finishing.warnIfCutOff();
    return warnings;
  } finally {
    finishing.close();
  }
}

test('a learner that reaches no proposer warns, and not again for the next write', async () => {
  expect(await warningsWith([deadAddress()])).toEqual([expect.stringMatching(/^no proposer can be reached/)]);
});

test('negative control: it does not warn while one of them answers', async () => {
  const proposer = await fakeProposer(new FakeLog());
  const addresses = [deadAddress(), proposer.address];
  try {
    // A stalled machine may need longer for the connection than the learner waits.
    let warnings = await warningsWith(addresses);
    for (let again = 0; again < 20 && warnings.length > 0; again++) warnings = await warningsWith(addresses);
    expect(warnings).toEqual([]);
  } finally {
    proposer.stop();
  }
});

test('a command that fails is reported', async () => {
  const client = connect({ proposers: [deadAddress()] });
  let failures = 0;
  await expect(new Commands(client, () => failures++).propose('a', Buffer.from('x'), 1)).rejects.toThrow();
  client.close();
  expect(failures).toBe(1);
});
