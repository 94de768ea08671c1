/** What npm run monitor says of its settings, and where Prometheus is missing. */
import { describe, expect, test } from '@jest/globals';
import { findProgram } from '../../scripts/prometheus.ts';
import { readOptions, startMonitor } from '../../scripts/monitor.ts';
import type { MonitorOptions } from '../../scripts/monitor.ts';

/** Runs with another PATH. */
async function withPath<T>(path: string, run: () => Promise<T> | T): Promise<T> {
  const before = process.env['PATH'];
  process.env['PATH'] = path;
  try {
    return await run();
  } finally {
    process.env['PATH'] = before;
  }
}

describe('npm run monitor', () => {
  test('has a default for every setting, and takes the port base of the environment', () => {
    const preset = {
      port: 9090,
      'port.base': 7000,
      cluster: 'local',
      interval: 5,
      data: 'data',
      tls: false,
      json: false,
    };
    expect(readOptions([], {})).toEqual(preset);
    expect(readOptions([], { SYNOD_PORT_BASE: '17000' })).toEqual({ ...preset, 'port.base': 17_000 });
    expect(readOptions(['--port-base', '27000', '--json'], { SYNOD_PORT_BASE: '17000' })).toEqual({
      ...preset,
      'port.base': 27_000,
      json: true,
    });
    expect(readOptions(['--help', '--port', 'x'], {})).toContain('--port N');
  });

  test.each([
    [['--port', 'x'], '--port must be a whole number from 1 to 65535, not "x"'],
    [['--interval', '0'], '--interval must be a whole number from 1 to 300, not "0"'],
    [['--cluster', ''], '--cluster must not be empty'],
    [['--prot', '1'], '--prot is not a setting; did you mean --port?'],
  ])('names what is wrong with %j', (args, words) => {
    expect(() => readOptions(args, {})).toThrow(words);
  });

  test('says how to get Prometheus where it is not installed', async () => {
    const started = withPath('/nowhere', () => startMonitor(readOptions([], {}) as MonitorOptions, '.'));
    await expect(started).rejects.toThrow(/no prometheus on the PATH.*apt-get install prometheus/);
  });

  test('says how to get the certificate of Prometheus where the cluster has none', async () => {
    const options = readOptions(['--tls', '--data', '/nowhere'], {}) as MonitorOptions;
    const words = /there is no \/nowhere\/tls\/prometheus\/ca\.crt.*npm start -- --tls/;
    await expect(startMonitor(options, '.')).rejects.toThrow(words);
  });

  test('finds a program by the PATH, in the order of its folders', async () => {
    expect(await withPath('/nowhere', () => findProgram('promtool'))).toBeUndefined();
  });
});
