import { connect } from 'node:net';
import type { Log } from '../../ports/telemetry.ts';
import { realClock } from '../clock.ts';
import { isFixed } from '../config/values.ts';
import type { HostPort, MemberList } from '../config/values.ts';
import { DnsDirectory, FixedDirectory } from './directory.ts';
import type { Directory } from './directory.ts';
import { DnsLookup } from './dns-lookup.ts';

/** The settings of discovery, as roles have them. */
export interface DiscoveryConfig {
  readonly 'discovery.interval': number;
  readonly 'discovery.forget': number;
  readonly 'discovery.server': HostPort | undefined;
}

/** The directory of a setting. `role`, for the log, says whose members they are. */
export function directoryOf(list: MemberList, role: string, config: DiscoveryConfig, log: Log): Directory {
  if (isFixed(list)) return new FixedDirectory(list);
  return new DnsDirectory(list, role, {
    intervalMs: config['discovery.interval'],
    forgetMs: config['discovery.forget'],
    lookup: new DnsLookup({ server: config['discovery.server'] }),
    listens,
    clock: realClock,
    log,
  });
}

const CONNECT_MS = 1_000;

/** Whether something takes connections at `ip:port`. Nothing is sent. */
export function listens(address: string): Promise<boolean> {
  const at = address.lastIndexOf(':');
  const host = address.slice(0, at).replace(/^\[|\]$/g, '');
  return new Promise((resolve) => {
    const socket = connect({ host, port: Number(address.slice(at + 1)), timeout: CONNECT_MS });
    const answer = (yes: boolean) => (): void => {
      socket.destroy();
      resolve(yes);
    };
    // After a stall, the timer runs before a connection that was made long ago is seen.
    socket.once('timeout', () => setImmediate(answer(false)));
    socket.once('error', answer(false)).once('connect', answer(true));
  });
}
