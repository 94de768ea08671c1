/** Goal: the scripts for kind are right as far as that can be told without it. Method: shellcheck reads them, and they are asked for help. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { parse } from 'yaml';
import { ROOT, textOf } from '../../support/source.ts';
import { describeWith } from '../../support/examples.ts';
import { objectsOf, rendering } from '../kustomize.ts';

jest.setTimeout(180_000);

const KIND = join(ROOT, 'deploy', 'kubernetes', 'kind');

const ran = (
  command: string,
  args: readonly string[],
  path = process.env['PATH'],
): { code: number | null; said: string } => {
  const { status, stdout, stderr } = spawnSync(command, args, {
    encoding: 'utf8',
    maxBuffer: 1024 ** 3,
    env: { ...process.env, PATH: path },
  });
  return { code: status, said: stdout + stderr };
};

const shellcheck = ran('shellcheck', ['--version']).code === 0;
describeWith({ missing: shellcheck ? undefined : 'on Debian: apt-get install shellcheck' }, 'shellcheck', () => {
  test('finds nothing in the scripts for Kubernetes, Compose and systemd', () => {
    const names = [
      'up.sh',
      'down.sh',
      'common.sh',
      '../restore.sh',
      '../../../test/kubernetes/node/images.sh',
      '../../../test/kubernetes/node/node.sh',
      '../../compose/up.sh',
      '../../systemd/up.sh',
      '../../systemd/install.sh',
    ];
    expect(ran('shellcheck', ['-x', ...names.map((name) => join(KIND, name))])).toEqual({
      code: 0,
      said: '',
    });
  });
});

describe('the scripts', () => {
  let bare: string;
  beforeAll(() => {
    // No kind, no kubectl, no container engine.
    bare = mkdtempSync(join(tmpdir(), 'synod-path-'));
    for (const name of ['bash', 'dirname', 'basename', 'cat', 'env']) symlinkSync(`/usr/bin/${name}`, join(bare, name));
  });
  afterAll(() => {
    rmSync(bare, { recursive: true, force: true });
  });

  test.each([
    ['up.sh', [join(KIND, 'up.sh')]],
    ['down.sh', [join(KIND, 'down.sh')]],
  ])('%s has help with an example and its exit codes, and names what is missing', (_, [command = '', ...args]) => {
    const help = ran(command, [...args, '--help']);
    expect(help.code).toBe(0);
    expect(help.said).toMatch(/Example:\n/);
    expect(help.said).toMatch(/Exit codes: .*64.*69/s);
    expect(ran(command, [...args, '--nonsense'])).toMatchObject({
      code: 64,
      said: expect.stringContaining('see --help'),
    });
    expect(ran(join(bare, 'env'), [command, ...args], bare)).toMatchObject({
      code: 69,
      said: expect.stringMatching(/kind is not installed/),
    });
  });

  test('make three nodes, each in a zone, all of which take pods', () => {
    const { nodes } = parse(textOf(ROOT, 'deploy/kubernetes/kind/cluster.yaml')) as {
      nodes: { role: string; labels: Record<string, string> }[];
    };
    expect(nodes.map(({ role }) => role)).toEqual(['control-plane', 'worker', 'worker']);
    expect(new Set(nodes.map(({ labels }) => labels['topology.kubernetes.io/zone'])).size).toBe(3);
  });
});

rendering('the scripts and the overlay', () => {
  test('name the same image, workloads and Services', () => {
    const common = textOf(ROOT, 'deploy/kubernetes/kind/common.sh');
    const objects = objectsOf('kind');
    const names = objects.map(({ kind, metadata }) => `${kind.toLowerCase()}/${metadata.name}`);
    expect(common).toContain('IMAGE=synod:kind');
    expect(JSON.stringify(objects)).toContain('"image":"synod:kind"');
    const [, waited = ''] = /for workload in ([^;]+); do/.exec(textOf(ROOT, 'deploy/kubernetes/kind/up.sh')) ?? [];
    const workloads = names.filter((name) => /^(statefulset|deployment)\//.test(name));
    expect(waited.split(' ').sort()).toEqual(workloads.sort());
    const services = names.filter((name) => name.startsWith('service/')).map((name) => name.slice('service/'.length));
    for (const [, name = ''] of textOf(ROOT, 'deploy/kubernetes/kind/up.sh').matchAll(/([\w-]+)\.\$NAMESPACE\.svc/g))
      expect(services).toContain(name);
  });
});
