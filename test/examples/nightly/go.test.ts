/**
 * Goal: the example client in Go compiles as it is, and does on a running cluster what its README says.
 * Method: compiled with the modules of its go.mod, then run against real processes.
 */
import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import { Harness, built, scratch } from '../../support/cluster.ts';
import { freePorts } from '../../support/ports.ts';
import { FakeLog, deadAddress, fakeLearner } from '../../support/fake-roles.ts';
import { compileGo, describeWith, run } from '../../support/examples.ts';
import { tools } from '../../support/tools.ts';

// The compiler starts with the sources of gRPC.
jest.setTimeout(300_000);

describeWith(tools('go', 'protoc'), 'the example client in Go', () => {
  const { path, remove } = scratch();
  let program: string;
  let harness: Harness;

  beforeAll(async () => {
    program = compileGo(path);
    await built();
    harness = await Harness.start();
  });
  afterAll(async () => {
    await (harness as Harness | undefined)?.stop();
    remove();
  });

  async function go(command: string, ...args: string[]): Promise<Record<string, unknown>[]> {
    const { cluster } = harness;
    const members = [
      '--proposers',
      cluster.addresses('proposer').join(),
      '--learners',
      cluster.addresses('learner').join(),
    ];
    const { code, out, err } = await run(program, [command, '--json', ...members, '--timeout', '30s', ...args]);
    expect({ command, code, err }).toEqual({ command, code: 0, err: '' });
    return out.split('\n').map((line) => JSON.parse(line) as Record<string, unknown>);
  }

  test('makes its tour: propose, retry elsewhere, subscribe, resume', async () => {
    expect((await go('tour')).map(({ step }) => step)).toEqual(['propose', 'retry', 'subscribe', 'resume']);
  });

  test('gets the slot of the first effect with the same id, from another process and through any proposer', async () => {
    const [first] = await go('propose', '--log', 'go', 'once');
    for (const address of harness.cluster.addresses('proposer')) {
      const [again] = await go('retry', '--log', 'go', '--proposers', address, '--id', String(first?.['id']), 'once');
      expect(again?.['slot']).toBe(first?.['slot']);
    }
    const [second] = await go('propose', '--log', 'go', 'twice');
    const heard = await go('subscribe', '--log', 'go', '--from', '0', '--count', '2');
    expect(heard.map(({ slot }) => slot)).toEqual([first?.['slot'], second?.['slot']]);
    const [resumed] = await go('subscribe', '--log', 'go', '--from', String(heard[0]?.['next']), '--count', '1');
    expect(Buffer.from(String(resumed?.['payload']), 'base64').toString()).toBe('twice');
  });

  test('goes on subscribing to a silent log whose streams are accepted and break, again and again', async () => {
    // Its time is always over, so it gives up as soon as both learners have failed in a row.
    const subscribe = (at: string) =>
      run(program, ['subscribe', '--learners', `${at},${at}`, '--count', '1', '--timeout', '1ns']);
    const log = new FakeLog();
    log.values.push(Buffer.from('late'));
    const learner = await fakeLearner(log);
    learner.silentBreaks = 3;
    const heard = await subscribe(learner.address).finally(learner.stop);
    expect(heard).toEqual({ code: 0, out: expect.stringContaining('slot 0  late'), err: '' });
    expect(learner.subscribed).toHaveLength(4);
    // Control: it gives up where no stream is accepted.
    expect(await subscribe(deadAddress())).toMatchObject({ code: 4, err: expect.stringContaining('nobody answers') });
  });

  test('says that nobody answers where no cluster runs, and what is wrong with an id', async () => {
    const [port] = await freePorts(1);
    const nobody = await run(program, ['propose', '--proposers', `127.0.0.1:${port}`, '--timeout', '1s', 'x']);
    expect(nobody).toMatchObject({ code: 4, out: '' });
    expect(nobody.err).toContain(
      `nobody answers at 127.0.0.1:${port}; is the cluster running, and is TLS the same at both ends?`,
    );
    const wrong = await run(program, ['retry', '--id', 'nonsense', 'x']);
    expect(wrong.code).toBe(2);
    expect(wrong.err).toContain('"nonsense" is no CLIENT:SESSION:SEQUENCE');
  });
});
