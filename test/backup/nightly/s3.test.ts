/** Goal: a backup can lie in S3. Method: a real server on loopback, which `.ci/nightly s3` installs. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import {
  CreateBucketCommand,
  CreateMultipartUploadCommand,
  HeadObjectCommand,
  ListMultipartUploadsCommand,
  PutObjectLockConfigurationCommand,
} from '@aws-sdk/client-s3';
import { afterAll, afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import { openTarget } from '#shared/backup/target.ts';
import type { Target } from '#shared/backup/target.ts';
import { PART_BYTES } from '#shared/backup/targets/s3.ts';
import { built, eventually, Harness, main, ROOT, runToEnd, scratch } from '../../support/cluster.ts';
import { freePorts } from '../../support/ports.ts';
import { bytesOf, testTarget } from '../../support/targets.ts';
import { BUCKET, startS3, WEED } from '../s3-server.ts';
import type { S3Server } from '../s3-server.ts';

(WEED === undefined ? describe.skip : describe)('S3 (needs SYNOD_TEST_WEED)', () => {
  let server: S3Server;
  let keys: ReturnType<typeof scratch>;
  const opened: Target[] = [];
  beforeAll(async () => {
    keys = scratch();
    server = await startS3();
  });
  afterEach(() => {
    for (const target of opened) target.close();
    Object.assign(process.env, server.env);
  });
  afterAll(async () => {
    keys.remove();
    await server.stop();
  });

  async function open(path = `${BUCKET}/test-${opened.length}`): Promise<Target> {
    const target = await openTarget(`s3://${path}`);
    opened.push(target);
    return target;
  }

  testTarget(open, PART_BYTES);

  test('a prefix is a directory: what lies beside or below it is not listed', async () => {
    for (const prefix of ['prod/', 'prod-2', 'prod/below'])
      await (await open(`${BUCKET}/${prefix}`)).put(`${prefix.length}.log`, [Buffer.from('abc')]);
    expect(await (await open(`${BUCKET}/prod`)).list()).toEqual([{ name: '5.log', bytes: 3 }]);
  });

  test('a bucket with Object Lock takes small and large files, and they can be replaced and removed', async () => {
    const Bucket = 'locked';
    const Rule = { DefaultRetention: { Mode: 'COMPLIANCE', Days: 1 } } as const;
    await server.client.send(new CreateBucketCommand({ Bucket, ObjectLockEnabledForBucket: true }));
    await server.client.send(
      new PutObjectLockConfigurationCommand({
        Bucket,
        ObjectLockConfiguration: { ObjectLockEnabled: 'Enabled', Rule },
      }),
    );
    const target = await open(Bucket);
    for (const text of ['old', 'new']) await target.put('small.log', [Buffer.from(text)]);
    await target.put('large.log', [Buffer.alloc(PART_BYTES + 1)]);
    const head = await server.client.send(new HeadObjectCommand({ Bucket, Key: 'small.log' }));
    expect([head.ObjectLockMode, String(await bytesOf(target.get('small.log')))]).toEqual(['COMPLIANCE', 'new']);
    await target.remove('small.log');
    expect(await target.list()).toEqual([{ name: 'large.log', bytes: PART_BYTES + 1 }]);
  });

  test('lists more files than one page has', async () => {
    const target = await open();
    const names = Array.from({ length: 1_001 }, (_, at) => `${1_000 + at}.log`);
    for (const name of names) await target.put(name, []);
    expect((await target.list()).map(({ name }) => name)).toEqual(names);
  });

  test('gives up the uploads that a crash or a failure has left, and those of nobody else', async () => {
    const others = ['up/below/old.log', 'up/film.mp4'];
    for (const Key of ['up/old.log', ...others])
      await server.client.send(new CreateMultipartUploadCommand({ Bucket: BUCKET, Key }));
    function* failing(): Iterable<Uint8Array> {
      yield Buffer.alloc(PART_BYTES);
      throw new Error('the learner is gone');
    }
    await expect((await open(`${BUCKET}/up`)).put('new.log', failing())).rejects.toThrow('the learner is gone');
    const { Uploads = [] } = await server.client.send(new ListMultipartUploadsCommand({ Bucket: BUCKET }));
    expect(Uploads.map(({ Key }) => Key).sort()).toEqual(others);
  });

  test('synod backup encrypts into it, status and the metrics show that, and synodctl verifies it', async () => {
    await built();
    const harness = await Harness.start({ proposers: 1, learners: 1 });
    const [where, keyFile] = [`s3://${BUCKET}/whole`, join(keys.path, 'backup.key')];
    writeFileSync(keyFile, '5a'.repeat(32));
    const env = {
      ...server.env,
      SYNOD_PORT_BASE: String(harness.cluster.portBase),
      SYNOD_SECRET: harness.cluster.secret,
    };
    const ctl = (...args: string[]): ReturnType<typeof runToEnd> => runToEnd([main('cli'), ...args], { env });
    await ctl('propose', 'hello');
    const args = [join(ROOT, 'bin/synod.mjs'), 'backup', '--to', where, '--key-file', keyFile];
    const follower = spawn(process.execPath, args, { env, stdio: ['ignore', 'ignore', 'inherit'] });
    const ended = once(follower, 'exit');
    try {
      await eventually(
        'the learner has a metric of the backup',
        async () => {
          expect(follower.exitCode).toBeNull();
          const metrics = await fetch(`http://${harness.member('learner', 1).http}/metrics`);
          return /^synod_learner_backup_timestamp_seconds\S* [1-9]/m.test(await metrics.text());
        },
        undefined,
        250,
      );
      follower.kill('SIGTERM');
      expect(await ended).toEqual([0, null]);
      expect((await ctl('status')).out).toMatch(/^backup +s3:\/\/backups\/whole: .*B, up to .* ago$/m);
    } finally {
      follower.kill('SIGKILL');
      await harness.stop();
    }
    expect(await ctl('backup', 'verify', where, '--key-file', keyFile)).toMatchObject({ code: 0, err: '' });
    expect(await ctl('backup', 'list', where)).toMatchObject({ code: 1, err: expect.stringContaining('is encrypted') });
  });

  test('a wrong secret or bucket needs a person, and a server that is away may come back', async () => {
    const error = (code: string, text: RegExp): object => ({ code, message: expect.stringMatching(text) });
    const elsewhere = await open('mistyped/prod');
    await expect(elsewhere.list()).rejects.toMatchObject(error('FAILED_PRECONDITION', /mistyped.*NoSuchBucket/));
    process.env['AWS_SECRET_ACCESS_KEY'] = 'wrong';
    await expect(bytesOf((await open()).get('a.log'))).rejects.toMatchObject(
      error('FAILED_PRECONDITION', /AWS_SECRET/),
    );
    process.env['AWS_ENDPOINT_URL_S3'] = `http://127.0.0.1:${(await freePorts(1))[0]!}`;
    await expect((await open()).put('a.log', [])).rejects.toMatchObject(error('UNAVAILABLE', /a\.log.*ECONNREFUSED/));
  });
});
