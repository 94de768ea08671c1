/**
 * Goal: an operator replaces, adds and removes acceptors with synodctl (R17), all other commands go on working, and `npm start` says what
 * to do about a directory that is gone. Method: real processes, and the commands as a person types them.
 */
import { spawn } from 'node:child_process';
import { mkdirSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { filesFor, tlsVariables } from '../../../services/local/certificates.ts';
import { claimPortBase } from '../../../services/local/layout.ts';
import { shellText } from '#shared/ops/text.ts';
import { Harness, ROOT, built, eventually, main, runToEnd, scratch, synodctl } from '../../support/cluster.ts';
import type { Ended } from '../../support/cluster.ts';

jest.setTimeout(600_000);
beforeAll(built);

/** What a command that must succeed prints. */
async function output(running: Promise<Ended>): Promise<string> {
  const { code, out, err } = await running;
  if (code !== 0) throw new Error(`it ended with ${code}: ${out}${err}`);
  return out;
}

describe('synodctl', () => {
  let harness: Harness;
  /** DATA stands for the cluster's folder, whose path may have spaces. */
  const wordsOf = (line: string): string[] => line.split(' ').map((word) => (word === 'DATA' ? harness.folder : word));
  const ctl = (line: string, input?: string) => synodctl(harness.cluster.portBase, wordsOf(line), input);
  const change = (line: string) => output(ctl(`${line} --yes --data DATA`));
  const calmStatus = (): Promise<string> =>
    eventually('status has no complaints', async () => {
      const { out } = await ctl('status');
      return (
        out.startsWith('OK: clients can read and write\n') && !/not ready|does not hear|not heard/.test(out) && out
      );
    });

  beforeAll(async () => {
    harness = await Harness.start({ faults: true });
    await output(ctl('propose first'));
  });
  afterAll(() => (harness as Harness | undefined)?.stop());

  test('changes nothing without a yes, or while the acceptor has its disk', async () => {
    const unsure = await ctl('quorum set sizes:3,1', 'no\n');
    expect(unsure).toMatchObject({ code: 1, out: expect.stringMatching(/^after .* no loss/m) });
    const whole = await ctl('acceptor replace 3 --yes --data DATA');
    expect(whole).toMatchObject({ code: 1, err: expect.stringContaining('with an empty data directory first') });
    expect((await output(ctl('configuration history --json'))).trim().split('\n')).toHaveLength(1);
  });

  test('replaces a lost disk, and follows that change when it is run again', async () => {
    await harness.cluster.wipe('acceptor', 1);
    const before = await output(ctl('status'));
    expect(before).toMatch(/^OK: clients can read and write, although acceptor 1 has lost its disk/);
    expect(before).toMatch(/^acceptor 1 .* spare .*\n {2}.*another disk/m);
    expect(before).toContain(`\n  synodctl acceptor replace 1 --port-base ${harness.cluster.portBase}\n`);
    const said = await output(ctl('acceptor replace 1 --data DATA', 'yes\n'));
    expect(said).toMatch(/^before .* acceptor 1 is out; survives no further loss\n[^]*^agreed [^]*^closed [^]*^done /m);
    expect(await change('acceptor replace 1')).toMatch(/^That was the last change: configuration 2[^]*^done /m);
    expect(await calmStatus()).toMatch(/^configuration 2 \(replace 1\) +acceptors 1, 2, 3; /m);
  });

  test('adds an acceptor together with a quorum system, and finds it through a member', async () => {
    await harness.cluster.addAcceptor(5);
    expect(await calmStatus()).toMatch(/^acceptor 5 .* spare /m);
    const { grpc } = harness.member('acceptor', 5);
    const named = [1, 2, 3, 5].map((id) => `acceptor=${harness.member('acceptor', id).grpc}`).join();
    expect((await ctl(`status --endpoints ${named}`)).out).toContain(
      `\n  synodctl acceptor add 5 --address ${grpc} --endpoints ${named}\n`,
    );
    await output(ctl('fault partition proposer-2 from acceptor-5'));
    const refused = await ctl('acceptor add 5 --quorum sizes:3,2 --yes --data DATA');
    expect(refused).toMatchObject({ code: 1, err: expect.stringContaining('proposer 2 does not reach acceptor 5') });
    await output(ctl('fault heal'));
    expect(await change('acceptor add 5 --quorum sizes:3,2')).not.toContain('No disk');
    await calmStatus();
    const found = await output(ctl(`status --endpoints acceptor=${harness.member('acceptor', 2).grpc}`));
    expect(found).toMatch(/^acceptor 5 .* ready /m);
  });

  test('sets the quorum system, and removes an acceptor, which raises no alarm, running or not', async () => {
    await change('quorum set majority');
    expect(await change('acceptor remove 2')).toContain('npm start keeps acceptor 2 running as a spare');
    expect(await calmStatus()).toMatch(/^acceptor 2 .* spare /m);
    const through = `--endpoints acceptor=${harness.member('acceptor', 2).grpc}`;
    expect(await output(ctl(`configuration history ${through}`))).toMatch(
      /^1 .*\n2 .* 127\.0\.0\.1 +replace 1 .*\n3 .* add 5, set the quorum system .*\n4 .*\n5 .* remove 2 +1, 3, 5 +majority/m,
    );
    await harness.cluster.dropAcceptor(2);
    expect(await calmStatus()).not.toMatch(/acceptor [24]/);
    const named = await ctl(`status ${through},acceptor=${harness.member('acceptor', 1).grpc}`);
    expect(named.out).toMatch(/ no member .*\s+not in configuration 5$/m);
  });

  test('its other commands work afterwards', async () => {
    for (const line of [
      'logs',
      'top --once',
      'trace --propose second',
      'fault partition acceptor-5 from acceptors',
      'fault heal',
    ])
      expect([line, await ctl(line)]).toMatchObject([line, { code: 0, err: '' }]);
    expect(await output(ctl('log'))).toMatch(/first[^]*second/);
    await output(ctl('demo learner --fast'));
    const folder = harness.member('acceptor', 5).data ?? '';
    expect(await output(synodctl(harness.cluster.portBase, ['journal', 'verify', folder]))).toMatch(
      /^the journal of configuration 5\n.*acceptor 5 of cluster/m,
    );
    expect(await output(synodctl(harness.cluster.portBase, ['journal', 'dump', folder, '--json']))).toContain(
      '{"configuration":5,',
    );
    await harness.end('learner', 2, 'SIGTERM');
    expect(await output(ctl('learner forget 2 --force'))).toContain('it is no longer on the list of members');
  });

  test('restores a cluster from a learner of the changed one', async () => {
    await harness.cluster.stop();
    const data = join(harness.folder, '..', 'restored');
    const from = harness.member('learner', 1).data ?? '';
    await output(runToEnd([main('cli'), 'cluster', 'restore', from, '--into', data, '--cluster', 'new', '--yes']));
    const restored = await Harness.start({ data, proposers: 1, learners: 1 });
    try {
      await output(synodctl(restored.cluster.portBase, ['propose', 'third']));
      expect(await output(synodctl(restored.cluster.portBase, ['log']))).toMatch(/first[^]*second[^]*third/);
    } finally {
      await restored.stop();
    }
  });
});

test('with TLS an operator changes the acceptors and is named in the history, and a client cannot', async () => {
  const harness = await Harness.start({ tls: true, proposers: 1, learners: 1 });
  const as = (who: 'operator/admin' | 'client/app', line: string): Promise<Ended> =>
    runToEnd([main('cli'), ...line.split(' '), '--port-base', String(harness.cluster.portBase), '--timeout', '120'], {
      env: tlsVariables(filesFor(harness.folder, who)),
    });
  try {
    await output(as('client/app', 'propose first'));
    await harness.cluster.wipe('acceptor', 3);
    const { grpc } = await harness.cluster.addAcceptor(4);
    const line = `acceptor add 4 --address ${grpc} --replace 3 --remove 1 --yes`;
    expect(await as('client/app', line)).toMatchObject({ code: 1, err: expect.stringContaining('is for operators') });
    const { code, out, err } = await as('operator/admin', line);
    expect({ code, said: out + err }).toEqual({ code: 0, said: expect.not.stringContaining('not known whether') });
    expect(await output(as('client/app', 'configuration history'))).toMatch(
      /^2 .*admin +replace 3, add 4, remove 1 +2, 3, 4 /m,
    );
    await harness.cluster.dropAcceptor(1);
    await harness.end('acceptor', 2);
    await output(as('client/app', 'propose second'));
    expect(await output(as('client/app', 'log'))).toMatch(/first[^]*second/);
  } finally {
    await harness.stop();
  }
});

test('npm start says what to do about a deleted folder, runs a further acceptor, starts again, and heals by itself', async () => {
  const [{ path, remove }, claim] = [scratch(), await claimPortBase()];
  const data = join(path, 'data');
  const flags = ['bin/synod.mjs', 'start', '--data', data, '--proposers', '1', '--learners', '1', '--port-base'];
  let stop = (): Promise<unknown> => Promise.resolve();
  let out = '';
  const says = (text: RegExp): Promise<RegExpExecArray> =>
    eventually(`npm start says ${text}`, () => text.exec(out) ?? undefined).catch((error: unknown) => {
      throw new Error(out, { cause: error });
    });
  const start = async (...more: string[]): Promise<void> => {
    await stop();
    out = '';
    const child = spawn(process.execPath, [...flags, String(claim.base), ...more], { cwd: ROOT });
    for (const stream of [child.stdout, child.stderr])
      stream.setEncoding('utf8').on('data', (text: string) => (out += text));
    const ended = new Promise((resolve) => child.on('close', resolve));
    stop = () => (child.kill(), ended);
    await eventually(
      'the start is ready or has failed',
      () => out.includes('Synod is ready') || child.exitCode !== null,
    );
    expect(out).toContain('Synod is ready');
  };
  const obey = async (text: RegExp): Promise<string> => {
    const words = ((await says(text))[1] ?? '').replace(shellText(data), 'DATA').split(' ');
    return output(synodctl(claim.base, [...words.map((word) => (word === 'DATA' ? data : word)), '--yes']));
  };
  // In one step: an acceptor that runs may make a new file while its directory is being emptied.
  const lose = (id: number): void => {
    const lost = `${data}-lost-${id}`;
    renameSync(join(data, `acceptor-${id}`), lost);
    rmSync(lost, { recursive: true });
  };
  try {
    await start();
    await output(synodctl(claim.base, ['propose', 'first']));
    lose(3);
    await obey(/acceptor 3 has lost its data.*: synodctl (.*)\n/);
    await says(/acceptor 3 is a member now/);
    mkdirSync(join(data, 'acceptor-4'), { mode: 0o700 });
    await obey(/acceptor 4 runs as a standby.*: synodctl (.*)\n/);
    await output(synodctl(claim.base, ['acceptor', 'remove', '1', '--yes', '--data', data]));
    await stop();

    const elsewhere = await runToEnd([...flags, String(claim.base + 20)]);
    expect(elsewhere).toMatchObject({
      code: 1,
      err: expect.stringContaining(`Start it with --port-base ${claim.base}`),
    });
    lose(4);
    await start('--replace-after', '5s');
    await says(/acceptor 1 runs as a standby/);
    await eventually('acceptor 4 is replaced', async () =>
      /^configuration 5 \(replace 4\) .*all are complete/m.test((await synodctl(claim.base, ['status'])).out),
    );
    expect(await output(synodctl(claim.base, ['log']))).toContain('first');
  } finally {
    await stop();
    remove();
    await claim.release();
  }
});
