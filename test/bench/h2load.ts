/** Puts and gets of one key by nghttp2's `h2load`, which shares no code with Synod. */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { messageOf, SynodError } from '../../shared/base/errors.ts';
import type { Run } from './goals.ts';
import type { Request } from './load-connection.ts';
import { CONNECTIONS, GET, NAMES, PUT, VALUE } from './loads.ts';
import type { Store } from './sides.ts';
import { versionsAt } from './versions.ts';

/** h2load reads no status of gRPC. So the key's version must show the puts, and the bytes received the gets. */
export async function underH2load(store: Store, call: 'put' | 'get', inFlight: number, seconds: number): Promise<Run> {
  const { path, framed } = { put: PUT, get: GET }[call].calls[0] as Request;
  const version = async (): Promise<number> => (await versionsAt(store.addresses[0] ?? '', NAMES))[0] ?? 0;
  const before = await version();
  const connections = Math.min(CONNECTIONS, inFlight);
  const folder = mkdtempSync(join(tmpdir(), 'synod-h2load-'));
  writeFileSync(join(folder, 'body'), framed);
  const same = ['-D', `${Math.ceil(1_000 * seconds)}ms`, '-m', `${inFlight / connections}`, '-d', join(folder, 'body')];
  const headers = ['-H', 'content-type: application/grpc', '-H', 'te: trailers'];
  // One process for each member, because h2load calls one address.
  const runs = store.addresses.slice(0, connections).map((address, at, { length }) => {
    const own = ['-c', `${Math.ceil((connections - at) / length)}`, `http://${address}${path}`];
    return promisify(execFile)('h2load', [...same, ...headers, ...own]);
  });
  const outputs = await Promise.all(runs)
    .catch((error: unknown) => {
      throw new SynodError('FAILED_PRECONDITION', `h2load, of nghttp2's clients, did not run: ${messageOf(error)}`);
    })
    .finally(() => rmSync(folder, { recursive: true }));
  const sum = (of: RegExp): number => outputs.reduce((total, { stdout }) => total + Number(of.exec(stdout)?.[1]), 0);
  const [perSecond, answers] = [sum(/([\d.]+) req\/s/), sum(/(\d+) succeeded/)];
  const shown = call === 'put' ? (await version()) - before : sum(/\((\d+)\) data/) / VALUE.length;
  const faults = shown >= answers ? [] : [`h2load counts ${answers} answers, and at most ${shown} are right`];
  return { perSecond, meanMs: (1_000 * inFlight) / perSecond, faults };
}
