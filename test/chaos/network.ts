/**
 * Packet-level network faults: iptables drops or rejects packets. If the machine allows it, the whole run restarts
 * itself in new network and mount namespaces, so that its rules and mounts disappear with its last process.
 */
import { execFileSync, spawn } from 'node:child_process';
import type { Prng } from '../support/prng.ts';
import { messageOf } from '#shared/base/errors.ts';
import { nameOf } from './crew.ts';
import type { Member } from './crew.ts';
import type { Fault, FaultKind, FaultContext, Skipped } from './fault.ts';

/** The environment variable that is set when the run is inside its own namespaces. */
const MARK = 'SYNOD_CHAOS_NAMESPACE';
const UNSHARE = ['--net', '--mount', '--', 'sh', '-c'];
const TRIAL =
  'ip link set lo up && iptables -A INPUT -p tcp --dport 1 -m statistic --mode random --probability 0.5 -j DROP && ' +
  'iptables -A INPUT -p tcp --dport 1 -j REJECT --reject-with tcp-reset';

export const hasOwnNetwork = (): boolean => process.env[MARK] === '1';

/** Returns why this machine cannot give the run a network namespace with iptables, or undefined if it can. */
export function whyNoOwnNetwork(): string | undefined {
  try {
    execFileSync('unshare', [...UNSHARE, TRIAL], { stdio: ['ignore', 'ignore', 'pipe'], timeout: 10_000 });
    return undefined;
  } catch (error) {
    return `no network namespace with iptables here: ${messageOf(error).split('\n').slice(0, 2).join(' ').slice(0, 200)}`;
  }
}

/** Reruns the current command in new namespaces, and resolves to its exit code. */
export function inOwnNetwork(): Promise<number> {
  const command = [process.execPath, ...process.execArgv, ...process.argv.slice(1)];
  const child = spawn('unshare', [...UNSHARE, 'ip link set lo up && exec "$@"', 'sh', ...command], {
    stdio: 'inherit',
    env: { ...process.env, [MARK]: '1' },
  });
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => child.kill(signal));
  return new Promise((resolve, reject) => {
    child.on('error', reject);
    child.on('exit', (code) => resolve(code ?? 2));
  });
}

export function networkFaults({ crew }: FaultContext, why: string | undefined): (FaultKind | Skipped)[] {
  if (why !== undefined) return [{ name: 'network', why }];
  const one = (random: Prng): Member => random.pick(crew.members);
  const refused = ['-j', 'REJECT', '--reject-with', 'tcp-reset'];
  return [
    { name: 'network cut', weight: 3, draw: (random) => rule(one(random), 'all packets', 'vanish', ['-j', 'DROP']) },
    { name: 'network refused', weight: 1, draw: (random) => rule(one(random), 'all packets', 'are refused', refused) },
    { name: 'network loss', weight: 2, draw: (random) => loss(one(random), 2 + random.below(40)) },
  ];
}

function loss(member: Member, percent: number): Fault {
  const chance = ['-m', 'statistic', '--mode', 'random', '--probability', String(percent / 100)];
  return rule(member, `${percent} % of the packets`, 'vanish', [...chance, '-j', 'DROP']);
}

/**
 * Returns a fault that applies an iptables rule to traffic to and from a member's listening ports. It affects both
 * members and clients, but not the connections that this member opens to others.
 */
function rule(member: Member, which: string, what: string, target: readonly string[]): Fault {
  const ports = [member.grpc, member.etcd ?? []].flat().map((address) => address.slice(address.lastIndexOf(':') + 1));
  const rules = ports.flatMap((port) =>
    ['--dport', '--sport'].map((way) => ['INPUT', '-p', 'tcp', way, port, ...target]),
  );
  const all = (command: '-A' | '-D'): Promise<undefined> => {
    for (const each of rules) execFileSync('iptables', ['-w', '5', command, ...each], { stdio: 'ignore' });
    return Promise.resolve(undefined);
  };
  return {
    kind: 'network',
    members: [member],
    text: `${which} at the ports of ${nameOf(member)} ${what}`,
    begin: () => all('-A'),
    end: () => all('-D'),
  };
}
