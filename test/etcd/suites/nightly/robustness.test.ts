/**
 * Goal: etcd's own model finds nothing wrong with a store whose members are killed, paused and cut off. Method: the
 * traffic and validators of etcd's tests/robustness (go/robustness). Its failpoints and its reader of the WAL need
 * etcd's internals; so the faults are ours, and the order of requests comes from answers and watches.
 */
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, afterEach, beforeAll, expect, test } from '@jest/globals';
import type { Member } from '../../../../services/local/cluster.ts';
import { faults } from '#shared/client/faults.ts';
import { storeLog } from '#shared/kv/log.ts';
import { built, eventually, Harness, scratch } from '../../../support/cluster.ts';
import { started } from '../../../support/examples.ts';
import { describeSuite, go, GO_MODULE } from '../suite.ts';

/** Longer than clients wait for an answer, and than proposers wait for their leader. */
const FAULT_MS = 3_000;
const CALL_MS = 30_000;
const EVERYBODY = { role: undefined, id: undefined };

/** Each begins a fault, and gives what ends it. */
const FAULTS: Record<string, (harness: Harness, member: Member) => Promise<() => unknown>> = {
  async killed(harness, { role, id }) {
    await harness.end(role, id);
    return () => harness.back(role, id);
  },
  paused({ cluster }, { role, id }) {
    expect(cluster.kill(role, id, 'SIGSTOP')).toBe(true);
    return Promise.resolve(() => cluster.kill(role, id, 'SIGCONT'));
  },
  async partitioned(_, { grpc }) {
    await faults.add(grpc, { action: { kind: 'cut' }, peers: [EVERYBODY], direction: 'both' }, CALL_MS);
    return () => faults.heal(grpc, [], CALL_MS);
  },
};

async function revisionAt(address: string): Promise<number> {
  const response = await fetch(`http://${address}/v3/kv/range`, { method: 'POST', body: '{"key":"AA=="}' });
  return Number(((await response.json()) as { header?: { revision: string } }).header?.revision ?? 0);
}

describeSuite('go.etcd.io/etcd/tests/v3/robustness', () => {
  const { path: folder, remove } = scratch();
  const program = join(folder, 'robustness');
  let harness: Harness | undefined;

  beforeAll(async () => {
    go(GO_MODULE, 'build', '-ldflags=-s -w', '-o', program, './robustness');
    await built();
  });
  afterEach(() => harness?.stop());
  afterAll(remove);

  test.each(['etcd', 'kubernetes'])(
    'the traffic of %s, with each role killed, paused and partitioned',
    async (kind) => {
      harness = await Harness.start({ learners: 3, faults: true });
      const learners = harness.cluster.members.flatMap(({ etcd }) => etcd ?? []);
      const { child, lines, said, ended } = started(spawn(program, [kind, ...learners]));
      harness.onStop(() => child.kill('SIGKILL'));

      async function goesOn(address: string, when: string): Promise<void> {
        let first = 0;
        await eventually(`writes go on ${when}`, async () => {
          if (child.exitCode !== null) throw new Error(said());
          const revision = await revisionAt(address);
          first ||= revision;
          return revision >= first + 20 || sleep(200, false);
        });
      }

      await goesOn(learners[0]!, 'at first');
      for (const [at, [name, begin]] of Object.entries(FAULTS).entries())
        for (const role of ['acceptor', 'proposer', 'learner'] as const) {
          const id = role === 'proposer' ? await harness.leads(storeLog(1)) : at + 1;
          const end = await begin(harness, harness.member(role, id));
          await Promise.all([sleep(FAULT_MS), goesOn(learners[(at + 1) % 3]!, `while ${role} ${id} is ${name}`)]);
          await end();
          await goesOn(learners[at]!, `after ${role} ${id} was ${name}`);
        }

      child.stdin?.end();
      const code = await ended;
      const verdicts = code === 0 ? (JSON.parse(lines.at(-1)!) as Record<string, unknown>) : {};
      process.stderr.write(`${kind}: ${lines.join('\n').slice(-5_000)}\n`);
      const all = ['assumptions', 'linearization', 'watch', 'serializable'];
      if (all.some((each) => verdicts[each] !== 'Success')) throw new Error(said().slice(-10_000));
      // The faults were felt.
      expect(verdicts['failed']).toBeGreaterThan(0);
    },
  );
});
