/** A real server for S3 on loopback: SeaweedFS, whose program SYNOD_TEST_WEED names. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { CreateBucketCommand, S3Client } from '@aws-sdk/client-s3';
import { scratch } from '../support/cluster.ts';
import { freePorts } from '../support/ports.ts';
import { eventually } from '../support/until.ts';
import { useOnly } from './aws-env.ts';

export const WEED = process.env['SYNOD_TEST_WEED'];
export const BUCKET = 'backups';

export interface S3Server {
  /** With these, the library asks this server alone, whatever credentials the machine has. */
  readonly env: Readonly<Record<string, string>>;
  readonly client: S3Client;
  stop(): Promise<void>;
}

export async function startS3(): Promise<S3Server> {
  const folder = scratch();
  const flags = ['s3', 'master', 'volume', 'filer'].flatMap((part) => [`-${part}.port`, `-${part}.port.grpc`]);
  const ports = await freePorts(flags.length);
  const endpoint = `http://127.0.0.1:${ports[0]!}`;
  const env = useOnly(endpoint);
  const { AWS_ACCESS_KEY_ID: accessKey, AWS_SECRET_ACCESS_KEY: secretKey } = env;
  const config = join(folder.path, 's3.json');
  const identity = { name: 'synod', credentials: [{ accessKey, secretKey }], actions: ['Admin'] };
  writeFileSync(config, JSON.stringify({ identities: [identity] }));
  const child = spawn(
    WEED!,
    [
      ...['server', '-ip=127.0.0.1', '-ip.bind=127.0.0.1', '-master.telemetry=false', `-dir=${folder.path}`],
      ...['-s3', `-s3.config=${config}`, '-s3.port.iceberg=0', '-master.volumeSizeLimitMB=256', '-volume.max=32'],
      ...['s3', 'filer'].map((part) => `-${part}.localSocket=${join(folder.path, `${part}.sock`)}`),
      ...flags.map((flag, at) => `${flag}=${ports[at]!}`),
    ],
    { cwd: folder.path, env: {}, stdio: ['ignore', 'ignore', 'pipe'] },
  );
  let said = '';
  child.stderr.on('data', (text) => (said = (said + String(text)).slice(-2_000)));
  const ended = once(child, 'close');
  const client = new S3Client({ endpoint, forcePathStyle: true });
  const stop = async (): Promise<void> => {
    client.destroy();
    child.kill('SIGKILL');
    await ended;
    folder.remove();
  };
  const hasBucket = (): Promise<boolean> => {
    if (child.exitCode !== null) throw new Error(`weed has ended: ${said}`);
    return client.send(new CreateBucketCommand({ Bucket: BUCKET })).then(Boolean, () => false);
  };
  await eventually('S3 makes a bucket', hasBucket).catch(async (error: unknown) => {
    await stop();
    throw error;
  });
  return { env, client, stop };
}
