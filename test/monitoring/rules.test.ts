/** Goal: alerts fire when they should, and only then. Method: promtool, with the series in deploy/monitoring/prometheus/tests. */
import { expect, test } from '@jest/globals';
import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT, scratch } from '../support/cluster.ts';
import { promtool, there } from './programs.ts';

const RULES = join(ROOT, 'deploy/monitoring/prometheus/rules');

there('rules', () => {
  const run = (...args: string[]): { status: number | null; text: string } => {
    const { status, stdout, stderr } = spawnSync(promtool, args, { cwd: ROOT, encoding: 'utf8' });
    return { status, text: stdout + stderr };
  };
  const TESTS = ['cluster', 'members', 'acceptor', 'learner'].map(
    (n) => `deploy/monitoring/prometheus/tests/${n}.test.yaml`,
  );

  test('and the configuration for npm start are what Prometheus takes', () => {
    expect(run('check', 'config', 'deploy/monitoring/prometheus/prometheus.yaml')).toMatchObject({ status: 0 });
  });

  test('alerts fire when they should, and only then', () => {
    expect(run('test', 'rules', ...TESTS)).toMatchObject({ status: 0 });
  });

  test('a threshold that was changed is noticed (negative control)', () => {
    const { path, remove } = scratch();
    try {
      const planted = readFileSync(join(RULES, 'alerts.yaml'), 'utf8').replace('p99_5m > 0.1', 'p99_5m > 10');
      const tests = readFileSync(join(ROOT, TESTS[2]!), 'utf8').replaceAll('../rules/', '');
      writeFileSync(join(path, 'alerts.yaml'), planted);
      writeFileSync(join(path, 'recording.yaml'), readFileSync(join(RULES, 'recording.yaml')));
      writeFileSync(join(path, 'x.test.yaml'), tests);
      expect(run('test', 'rules', join(path, 'x.test.yaml'))).toMatchObject({
        status: 1,
        text: expect.stringContaining('SynodMemberSlow'),
      });
    } finally {
      remove();
    }
  });
});
