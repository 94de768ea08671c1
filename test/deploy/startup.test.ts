/**
 * Goal: the first startup probe of a pod comes when a healthy start is over, because each probe that fails is a warning in Kubernetes.
 * Method: each role is started as it ships, and the processor time that it takes until it answers is compared with the delay of the
 * probe. The time on the clock would tell how busy this machine is. If the start takes too long, a yardstick tells whether the processor is slow.
 */
import { execFileSync, spawn } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { get } from 'node:http';
import { join } from 'node:path';
import { beforeAll, describe, expect, jest, test } from '@jest/globals';
import { built, eventually, main, scratch } from '../support/cluster.ts';
import { freePorts } from '../support/ports.ts';
import { ROOT, textOf } from '../support/source.ts';
import { ROLES } from './edges.ts';
import { parseObjects, statefulSet } from './kustomize.ts';
import { SECRET } from '../support/secret.ts';

jest.setTimeout(600_000);

/** Where processes tell the time that they took: Linux. */
const described = existsSync('/proc/self/stat') ? describe : describe.skip;
/** A tick of /proc, on every machine that Node runs on. */
const TICKS_A_SECOND = 100;
/** A busy or slow node may take so many times as long. */
const SPARE = 2;

function cpuSeconds(pid: number): number {
  const fields = readFileSync(`/proc/${pid}/stat`, 'utf8')
    .replace(/^.*\) /, '')
    .split(' ');
  return (Number(fields[11]) + Number(fields[12])) / TICKS_A_SECOND;
}

/** Loads packages that every role loads, and no code of Synod. Prints its processor time in microseconds. */
const YARDSTICK = `for (const name of ['@grpc/grpc-js', 'zod', 'prom-client']) require(name);
const { user, system } = process.cpuUsage();
console.log(String(user + system));`;
/** What the yardstick takes where a start takes about a second. */
const YARDSTICK_SECONDS = 0.3;

/** How many times as long as usual work takes on this processor now. */
function slowness(): number {
  return (
    Number(execFileSync(process.execPath, ['-e', YARDSTICK], { cwd: ROOT, encoding: 'utf8' })) / 1e6 / YARDSTICK_SECONDS
  );
}

const isAlive = (port: number): Promise<boolean> =>
  new Promise((resolve) => {
    get({ host: '127.0.0.1', port, path: '/livez', agent: false }, (response) => {
      response.resume();
      resolve(response.statusCode === 200);
    }).on('error', () => resolve(false));
  });

described('the first startup probe', () => {
  beforeAll(built);

  test.each(ROLES)('of the %s comes after a healthy start', async (role) => {
    const base = parseObjects(textOf(ROOT, 'deploy/kubernetes/base/objects.yaml'));
    const [probe] = statefulSet(base, role).spec!.template.spec!.containers.map((each) => each.startupProbe);
    const folder = scratch();
    const [grpc = 0, http = 0, other = 0] = await freePorts(3);
    const lists = ['acceptors', 'proposers', 'learners'].flatMap((list) => [
      `--${list}`,
      `1=127.0.0.1:${list === `${role}s` ? grpc : other},2=127.0.0.2:${other},3=127.0.0.3:${other}`,
    ]);
    const own = [
      '--cluster',
      'c',
      '--secret',
      SECRET,
      '--id',
      '1',
      '--listen',
      `127.0.0.1:${grpc}`,
      '--http',
      `127.0.0.1:${http}`,
    ];
    const data = role === 'proposer' ? [] : ['--data', join(folder.path, 'data')];
    const child = spawn(process.execPath, [main(role), ...own, ...lists, ...data], { stdio: 'ignore' });
    const ended = new Promise((resolve) => child.once('exit', resolve));
    try {
      await eventually(`the ${role} answers`, () => isAlive(http), 500_000);
      const seconds = cpuSeconds(child.pid!);
      expect(seconds).toBeGreaterThan(0);
      const secondsMax = probe!.initialDelaySeconds! / SPARE;
      expect(seconds <= secondsMax ? seconds : seconds / slowness()).toBeLessThanOrEqual(secondsMax);
    } finally {
      child.kill('SIGKILL');
      await ended;
      folder.remove();
    }
  });
});
