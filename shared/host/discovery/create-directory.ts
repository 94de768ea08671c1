import type { Log } from '#shared/base/log.ts';
import { realClock } from '#shared/process/clock.ts';
import { isFixed } from '#shared/process/config/values.ts';
import type { HostPort, MemberList } from '#shared/process/config/values.ts';
import { DnsDirectory, FixedDirectory } from './directory.ts';
import type { Directory } from './directory.ts';
import { DnsLookup } from './dns-lookup.ts';
import { listens, responds } from '#shared/rpc/listens.ts';

/** The settings of a role that control discovery through DNS. */
export interface DiscoveryConfig {
  readonly 'discovery.interval': number;
  readonly 'discovery.forget': number;
  readonly 'discovery.server': HostPort | undefined;
}

/** Creates the directory for a setting such as `--learners`. `role` names the role of the members in log lines. */
export function createDirectory(list: MemberList, role: string, config: DiscoveryConfig, log: Log): Directory {
  if (isFixed(list)) return new FixedDirectory(list);
  return new DnsDirectory(list, role, {
    intervalMs: config['discovery.interval'],
    forgetMs: config['discovery.forget'],
    lookup: new DnsLookup({ server: config['discovery.server'] }),
    listens: (address) => listens(address, 1_000),
    responds: (address) => responds(address, 1_000),
    clock: realClock,
    log,
  });
}
