/** The commands and the program of docs/use/grpc.md work as they are written, but for the ports. */
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { built, Harness, ROOT, scratch, synodctl } from '../support/cluster.ts';
import { describeWith, EXAMPLES, installPython, run } from '../support/examples.ts';
import { buildGo } from '../support/interop.ts';
import { parsePage } from '../support/markdown.ts';
import { tools } from '../support/tools.ts';

const { blocks } = parsePage(readFileSync(join(ROOT, 'docs/use/grpc.md'), 'utf8'));

describeWith(tools('go', 'python3'), 'the manual for gRPC', () => {
  const { path: folder, remove } = scratch();
  let harness: Harness;
  beforeAll(async () => {
    await built();
    installPython(join(folder, 'venv'));
    buildGo('github.com/fullstorydev/grpcurl/cmd/grpcurl', join(folder, 'grpcurl'));
    cpSync(join(ROOT, 'proto/client/synod.proto'), join(folder, 'synod.proto'));
    harness = await Harness.start({ roleArguments: { learner: ['--machines', join(EXAMPLES, 'bank/bank-2.ts')] } });
  });
  afterAll(async () => {
    await (harness as Harness | undefined)?.stop();
    remove();
  });

  const here = (text: string): string =>
    text.replaceAll(/127\.0\.0\.1:7(\d{3})/g, (_, port) => `127.0.0.1:${harness.cluster.portBase + Number(port)}`);
  function shell(command: string) {
    const PATH = [folder, join(folder, 'venv/bin'), process.env['PATH']].join(delimiter);
    return run('sh', ['-c', `cd "$0" && ${here(command)} 2>&1`, folder], { ...process.env, PATH });
  }

  test('each command prints the lines that the manual shows', async () => {
    writeFileSync(
      join(folder, 'first.py'),
      here(blocks.find(({ language }) => language === 'python')!.lines.join('\n')),
    );
    const sessions = blocks.filter(({ language }) => language === 'console').map(({ lines }) => lines.join('\n'));
    const steps = sessions.flatMap((session) => session.replaceAll('\\\n', '').split(/^\$ /m).slice(1));
    expect(steps.length).toBeGreaterThan(4);
    for (const step of steps) {
      const [command = '', ...shown] = step.split('\n').map((line) => line.trim());
      const printed = (await shell(command)).out.split('\n').map((line) => line.trim());
      expect({ command, printed }).toEqual({
        command,
        printed: expect.arrayContaining(shown.filter((line) => line !== '…' && line !== '')),
      });
    }
  });

  test('reflection lists only what each port serves', async () => {
    const listed = async (port: number) => (await shell(`grpcurl -plaintext 127.0.0.1:${port} list`)).out;
    expect(await listed(7201)).toMatch(/ProposerService/);
    expect(await listed(7201)).not.toMatch(/LearnerService|AcceptorService|etcdserverpb/);
    expect(await listed(7301)).toMatch(/LearnerService/);
    expect(await listed(7301)).not.toMatch(/ProposerService/);
  });

  test("machine list shows each learner's version and module", async () => {
    const { out } = await synodctl(harness.cluster.portBase, ['machine', 'list']);
    const { out: sum } = await shell(`sha256sum ${join(EXAMPLES, 'bank/bank-2.ts')}`);
    for (const learner of [1, 2])
      expect(out).toMatch(new RegExp(`^bank +${learner} +2 +[12] +${sum.slice(0, 12)}$`, 'm'));
    expect(out).toMatch(/^counters +1 .* built in$/m);
  });
});
