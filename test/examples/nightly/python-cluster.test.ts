/**
 * Goal: a cluster whose third acceptor is docs/examples/python/acceptor.py chooses, learns and survives as any other; the example
 * client keeps its word through outcomes that are unknown, expired sessions and breaks.
 * Method: real processes, killed. Controls: an acceptor that ignores its promise lets two values be chosen, and the learner that
 * sees them stops; without a majority nothing is chosen.
 */
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { clientHeader } from '#shared/client/client.ts';
import { connect } from '#shared/client/index.ts';
import { encodeEntry } from '#shared/machine/entry.ts';
import { Batch } from '#shared/base/batch.ts';
import { configurationId } from '#shared/host/configuration.ts';
import { ProposerServiceService } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import type { ClusterOptions } from '../../../services/local/cluster.ts';
import { accept, callAccept, callPrepare, prepare, proposer } from '../../support/grpc-acceptors.ts';
import { Harness, built, eventually, main, scratch } from '../../support/cluster.ts';
import { readAll } from '../../support/load.ts';
import { freePorts } from '../../support/ports.ts';
import { describeWith, EXAMPLES, Python, run, started } from '../../support/examples.ts';
import type { Started } from '../../support/examples.ts';
import { tools } from '../../support/tools.ts';

jest.setTimeout(120_000);

let python: Python;

/** example.py, but once a value is chosen it waits only a second for each further one. */
const HASTY_AFTER_ONE = `
import sys, example
propose = example.Client.propose
def then_hasty(self, log, value):
    answer = propose(self, log, value)
    self.timeout = 1
    return answer
example.Client.propose = then_hasty
sys.exit(example.main(sys.argv[1:]))
`;

/** For scripts that import the examples. */
function importing(): NodeJS.ProcessEnv {
  return { ...python.env, PYTHONPATH: `${python.env['PYTHONPATH'] ?? ''}:${join(EXAMPLES, 'python')}` };
}

/** A cluster of three acceptors, of which the third is the Python one, with these flags of its own. */
function startWithPython(flags: readonly string[], options: Partial<ClusterOptions>): Promise<Harness> {
  return Harness.start({
    env: { PYTHONPATH: python.env['PYTHONPATH'] ?? '', PYTHONDONTWRITEBYTECODE: '1' },
    roleCommand: (role, id) =>
      role === 'acceptor' && id === 3
        ? { command: python.command, arguments: [python.script('acceptor.py'), ...flags] }
        : { command: process.execPath, arguments: [main(role)] },
    ...options,
  });
}

describeWith(tools('python3'), 'a cluster with an acceptor in Python', () => {
  beforeAll(async () => {
    await built();
    python = new Python();
  });
  afterAll(() => {
    (python as Python | undefined)?.remove();
  });

  describe('as it should be', () => {
    let harness: Harness;
    beforeAll(async () => {
      harness = await startWithPython([], {});
    });
    beforeEach(() => harness.allBack());
    afterAll(async () => {
      await (harness as Harness | undefined)?.stop();
    });

    /** No call gives up before the test does, unless `args` says so. */
    function argumentsOf(command: string, ...args: string[]): string[] {
      const { cluster } = harness;
      const members = [
        '--proposers',
        cluster.addresses('proposer').join(),
        '--learners',
        cluster.addresses('learner').join(),
      ];
      return [command, '--json', '--timeout', '300', '--attempt', '300', ...members, ...args];
    }

    function example(command: string, ...args: string[]): Started {
      return python.start('example.py', argumentsOf(command, ...args));
    }

    /** What a command prints, once it ended well. */
    async function printed(command: string, ...args: string[]): Promise<Record<string, unknown>[]> {
      const { ended, lines, said } = example(command, ...args);
      expect({ command, code: await ended, said: said() }).toEqual({ command, code: 0, said: '' });
      return lines.map((line) => JSON.parse(line) as Record<string, unknown>);
    }

    /** Waits for so many lines of a command that goes on; fails with what it said when it ended instead. */
    async function heard(process: Started, count: number): Promise<void> {
      await eventually(`${count} lines`, () => {
        if (process.child.exitCode !== null && process.lines.length < count)
          throw new Error(`it ended with ${process.lines.length} lines: ${process.said()}`);
        return process.lines.length === count;
      });
    }

    async function values(log: string): Promise<string[][]> {
      const learned = await readAll(harness.cluster, log);
      return learned.map(({ entries }) =>
        entries.filter(({ effect, value }) => effect === 'applied' && value !== '').map(({ value }) => value),
      );
    }

    test('the tour of the client: propose, retry elsewhere, subscribe, resume', async () => {
      expect((await printed('tour')).map(({ step }) => step)).toEqual(['propose', 'retry', 'subscribe', 'resume']);
    });

    test('without --log, its commands use the log "default"', async () => {
      await printed('propose', 'plain');
      expect(await printed('subscribe', '--count', '1')).toMatchObject([{ payload: btoa('plain') }]);
      expect((await values('default'))[0]).toEqual(['plain']);
    });

    test('a fork is another client: it connects anew, and opens a session under a client id of its own (R12)', async () => {
      const script = `
import os, sys, client
mine = client.Client(sys.argv[1].split(","), [], timeout=300, attempt=300)
def propose(value):
    print(mine.propose("fork", value)[1].client.hex(), flush=True)
propose(b"before")
if os.fork() == 0:
    propose(b"child")
    os._exit(0)
os.wait()
propose(b"parent")
`;
      // Python warns of every fork of a process with threads, and gRPC has some.
      const args = ['-W', 'ignore:This process', '-c', script, harness.cluster.addresses('proposer').join()];
      const { code, out, err } = await run(python.command, args, importing());
      expect({ code, err }).toEqual({ code: 0, err: '' });
      const [before, child, parent] = out.split('\n');
      expect(parent).toBe(before);
      expect(child).not.toBe(before);
      expect((await values('fork'))[0]).toEqual(['before', 'child', 'parent']);
    });

    test('with a Synod acceptor killed, proposals are chosen by the Python votes, and every learner learns them', async () => {
      await harness.end('acceptor', 1);
      const lines = await printed('propose', '--log', 'two-left', 'a', 'b', 'c');
      expect(lines.map(({ value }) => value)).toEqual(['a', 'b', 'c']);
      expect(await values('two-left')).toEqual([
        ['a', 'b', 'c'],
        ['a', 'b', 'c'],
      ]);
    });

    test('an outcome that is unknown is found out by a retry with the same id, through any proposer', async () => {
      const log = 'unknown';
      await printed('propose', '--log', log, 'before');
      await harness.end('acceptor', 1);
      const args = ['-c', HASTY_AFTER_ONE, ...argumentsOf('propose', '--log', log, '-')];
      const began = started(spawn(python.command, args, { env: importing() }));
      began.write('one');
      await heard(began, 1);
      // Control: a majority is gone, the Python acceptor alone chooses nothing.
      await harness.end('acceptor', 2);
      const alone = example('propose', '--log', 'alone', '--timeout', '1', 'x');
      expect(await alone.ended).not.toBe(0);
      expect(alone.lines).toEqual([]);
      // A leader that has noticed the loss refuses with outcome none. One that sleeps says nothing, however long the client waits.
      for (const id of [1, 2]) harness.cluster.kill('proposer', id, 'SIGSTOP');
      began.write('two');
      const code = await began.ended;
      for (const id of [1, 2]) harness.cluster.kill('proposer', id, 'SIGCONT');
      expect(code).toBe(3);
      const { error } = JSON.parse(began.said()) as { error: { outcome: string; id: string } };
      expect(error.outcome).toBe('unknown');
      await harness.allBack();

      const again = ['--log', log, '--id', error.id, 'two'];
      const [first] = await printed('retry', ...again);
      for (const address of harness.cluster.addresses('proposer')) {
        const [later] = await printed('retry', '--proposers', address, ...again);
        expect(later?.['slot']).toBe(first?.['slot']);
      }
      expect(await values(log)).toEqual([
        ['before', 'one', 'two'],
        ['before', 'one', 'two'],
      ]);
    });

    test('a client whose session expired goes on under a new client id, and a retry under the old one is outcome unknown', async () => {
      const log = 'expired';
      const client = example('propose', '--log', log, '-');
      client.write('before');
      await heard(client, 1);
      await openSessions(log, 10_000);
      client.write('after');
      await heard(client, 2);
      client.child.stdin?.end();
      expect(await client.ended).toBe(0);
      const ids = client.lines.map((line) => (JSON.parse(line) as { id: string }).id);
      expect(ids[1]?.split(':')[0]).not.toBe(ids[0]?.split(':')[0]);
      expect(await values(log)).toEqual([
        ['before', 'after'],
        ['before', 'after'],
      ]);

      const late = example('retry', '--log', log, '--id', ids[0] ?? '', 'before');
      expect(await late.ended).toBe(3);
      expect(JSON.parse(late.said())).toMatchObject({ error: { code: 'FAILED_PRECONDITION', outcome: 'unknown' } });
    });

    /** As many others as a log keeps: the one unused the longest expires. Opening one a second time is opening it once. */
    async function openSessions(log: string, count: number): Promise<void> {
      const connection = harness.at(harness.cluster.addresses('proposer')[0] ?? '');
      let left = count;
      const openSome = async (): Promise<void> => {
        while (left-- > 0) {
          const request = { header: clientHeader(), log, client: randomBytes(16), protocol: 0 as const };
          await eventually('a session is opened', () =>
            connection.unary(ProposerServiceService.openSession, request, { timeoutMs: 60_000 }).catch(() => undefined),
          );
        }
      };
      await Promise.all(Array.from({ length: 250 }, openSome));
    }

    test('a subscription goes on at another learner where it was, and one that stopped resumes from `next`', async () => {
      const log = 'break';
      await printed('propose', '--log', log, 'a', 'b');
      const addresses = harness.cluster.addresses('learner').join();
      const listening = example('subscribe', '--log', log, '--learners', addresses);
      await heard(listening, 2);
      await harness.end('learner', 1);
      await printed('propose', '--log', log, 'c', 'd');
      await heard(listening, 4);
      listening.child.kill('SIGINT');
      expect(await listening.ended).toBe(130);
      const entries = listening.lines.map((line) => JSON.parse(line) as { payload: string; next: number });
      expect(entries.map(({ payload }) => Buffer.from(payload, 'base64').toString())).toEqual(['a', 'b', 'c', 'd']);

      const [resumed] = await printed('subscribe', '--log', log, '--from', String(entries[1]?.next), '--count', '1');
      expect(Buffer.from(String(resumed?.['payload']), 'base64').toString()).toBe('c');
    });

    test('two proposers in a duel: the Python acceptor refuses the older ballot, and one value is chosen', async () => {
      const answers = await duel(harness);
      await wake(harness, answers);
      expect(answers).toMatchObject({ older: ['accepted', 'rejected'], newer: ['accepted', 'accepted'] });
      const learned = await readAll(harness.cluster, answers.log);
      for (const { entries } of learned)
        expect(entries.map(({ value }) => value).slice(0, 2)).toEqual(['', 'the newer']);
    });

    test('what starts in its place is refused, because it forgot what the first one promised (R5)', async () => {
      await harness.end('acceptor', 3);
      await harness.cluster.restart('acceptor', 3);
      const why = await eventually('it refuses to run', () => harness.cluster.refusal('acceptor', 3));
      expect(why).toContain('forgets its promises when it ends, and cannot come back');
      // The two others are a majority.
      await printed('propose', '--log', 'without-it', 'a');
    });
  });

  test('control: one that ignores its promise lets two values be chosen, and a learner that sees them stops the log', async () => {
    const harness = await startWithPython(['--planted', 'ignore-promise'], { proposers: 1, learners: 1 });
    try {
      // By their answers alone two values are chosen. A learner sees that unless its stream breaks just then, so again until it did.
      const stopped = (): string[] =>
        harness
          .logLines('learner', 1, 0)
          .flatMap(({ msg, reason }) => (msg.includes('a log is stopped') ? [reason ?? ''] : []));
      let rounds = 0;
      await eventually('the learner stops a log', async () => {
        const answers = await duel(harness, `duel-${++rounds}`);
        expect(answers).toMatchObject({ older: ['accepted', 'accepted'], newer: ['accepted', 'accepted'] });
        return eventually('it stops now', () => stopped().length > 0, 10_000).catch(() => false);
      });
      expect(stopped().join('\n')).toMatch(/R9: .*two values are chosen/);
      // The learner itself goes on, and so do all other logs.
      expect(harness.cluster.pid('learner', 1)).toBeDefined();
    } finally {
      await harness.stop();
    }
  });
});

describeWith(tools('python3'), 'the example in Python', () => {
  beforeAll(() => {
    python = new Python();
  });
  afterAll(() => {
    (python as Python | undefined)?.remove();
  });

  test('says that nobody answers where no cluster runs', async () => {
    const [port] = await freePorts(1);
    const { ended, said } = python.start('example.py', [
      'propose',
      '--proposers',
      `127.0.0.1:${port}`,
      '--timeout',
      '1',
      'x',
    ]);
    expect(await ended).toBe(4);
    expect(said()).toContain(
      `nobody answers at 127.0.0.1:${port}; is the cluster running, and is TLS the same at both ends? [UNAVAILABLE, outcome none]`,
    );
  });

  test('goes on subscribing to a silent log whose streams are accepted and break, again and again', async () => {
    // Its time is always over, so it gives up as soon as both learners have failed in a row. The fourth stream has an entry.
    const script = `
import grpc, client
from types import SimpleNamespace as Fake
class Broken(grpc.RpcError):
    def code(self): return grpc.StatusCode.UNAVAILABLE
    def trailing_metadata(self): return ()
class Stream:
    def __init__(self, accepted, entries): self.accepted, self.entries = accepted, entries
    def initial_metadata(self): return ()
    def is_active(self): return self.accepted
    def cancel(self): pass
    def __iter__(self):
        if self.entries: yield Fake(entries=self.entries)
        raise Broken()
for accepted in (True, False):
    streams = iter([Stream(accepted, [])] * 3 + [Stream(True, [Fake(slot=0, payload="late")])])
    client.Members.current = (Fake(Subscribe=lambda request: next(streams)), "there")
    try:
        print(next(client.Client(["127.0.0.1:1"], ["127.0.0.1:1", "127.0.0.1:2"], timeout=-1).subscribe("a"))[0].payload)
    except client.SynodError as error:
        print(error)
`;
    const { code, out, err } = await run(python.command, ['-c', script], importing());
    // Control: it gives up where no stream is accepted.
    const said = ['late', 'subscribing to a: nobody answers at there'];
    expect({ code, said: out.split('\n'), err }).toEqual({ code: 0, said, err: '' });
  });

  test('says what to do where the code of the protocol was not made', async () => {
    const { path, remove } = scratch();
    try {
      cpSync(join(EXAMPLES, 'python'), path, { recursive: true, filter: (source) => !source.endsWith('generated') });
      for (const script of ['example.py', 'acceptor.py']) {
        const { code, err } = await run(python.command, [join(path, script), '--help']);
        expect({ script, code }).toEqual({ script, code: 1 });
        expect(err).toContain('the code of the protocol is made by ./generate.sh');
      }
    } finally {
      remove();
    }
  });

  test('acceptor.py refuses to run without the secret', async () => {
    const flags = ['--id', '1', '--cluster', 'test', '--listen', '127.0.0.1:0', '--acceptors', '1=127.0.0.1:0'];
    const { ended, said } = python.start('acceptor.py', flags);
    expect(await ended).toBe(2);
    expect(said()).toContain('SYNOD_SECRET');
  });

  test.each(['example.py', 'acceptor.py'])('%s has help with an example', async (script) => {
    const { ended, lines } = python.start(script, ['--help']);
    expect(await ended).toBe(0);
    expect(lines.join('\n')).toContain('example');
  });
});

/** What acceptors answered to the owner of the older and of the newer ballot, and in which log. */
interface Duel {
  readonly log: string;
  readonly older: readonly (string | undefined)[];
  readonly newer: readonly (string | undefined)[];
}

/**
 * Two proposers of the test's own: both get promises, the older first; then the older one writes at acceptors 1 and 3, the newer
 * one at 2 and 3, all of it for slot 1: while slot 0 has no value a learner applies nothing, and asks the acceptors for all votes
 * of both. The cluster's own proposers sleep from then on.
 */
async function duel(harness: Harness, log = 'duel'): Promise<Duel> {
  const { cluster } = harness;
  const proposers = cluster.members.filter(({ role }) => role === 'proposer');
  const configuration = configurationId(cluster.id, [1, 2, 3], 'majority');
  const header = proposer({ cluster: cluster.id, configuration, id: 1 });
  const at = cluster.addresses('acceptor').map((address) => harness.at(address));
  const valueOf = (payload: string): Batch =>
    Batch.of([
      encodeEntry(
        payload === '' ? { kind: 'no-op' } : { kind: 'decree', client: 'cd'.repeat(16), payload: Buffer.from(payload) },
      ),
    ]);
  const writes = (round: number, payload: string) => async (acceptor: number) => {
    const message = accept(round, 1, [], { log, batch: valueOf(payload) });
    return (await callAccept(at[acceptor - 1]!, message, header)).answer?.$case;
  };
  for (const { id } of proposers) cluster.kill('proposer', id, 'SIGSTOP');
  for (const [round, acceptors] of [
    [1, [1, 3]],
    [2, [2, 3]],
  ] as const)
    for (const acceptor of acceptors) {
      const { answer } = await callPrepare(at[acceptor - 1]!, prepare(round, { log }), header);
      expect(answer?.$case).toBe('promised');
    }
  const older = await Promise.all([1, 3].map(writes(1, 'the older')));
  const newer = await Promise.all([2, 3].map(writes(2, 'the newer')));
  return { log, older, newer };
}

/** Has the proposers go on. They find slot 1 voted and slot 0 free, and fill it. */
async function wake(harness: Harness, { log }: Duel): Promise<void> {
  const proposers = harness.cluster.members.filter(({ role }) => role === 'proposer');
  for (const { id } of proposers) harness.cluster.kill('proposer', id, 'SIGCONT');
  const [learner = ''] = harness.cluster.addresses('learner');
  const reader = connect({ learners: [learner], timeoutMs: 30_000 });
  try {
    await eventually('both slots are applied', async () => (await reader.read(log, { all: true })).applied === 2);
  } finally {
    reader.close();
  }
}
