/**
 * Divides the process's memory budget, heap and file descriptors among the members of a node (R14). Each role would
 * otherwise assume that it has them to itself.
 */
import { SynodError } from '#shared/base/errors.ts';
import type { ConfiguredRole } from '#shared/host/main.ts';
import { MEMORY_BYTES_MIN } from '#shared/host/settings.ts';
import { sizeText } from '#shared/process/config/units.ts';
import { heapLimit } from '#shared/process/heap.ts';
import { connectionsMaxOf } from '#shared/rpc/descriptors.ts';
import { logsMaxOf } from '../acceptor/config.ts';
import type { AcceptorConfig } from '../acceptor/config.ts';

/**
 * Shares of the memory budget. The learner gets double, because it holds the state and serves the clients of stores.
 */
const WEIGHTS = { acceptor: 1, proposer: 1, learner: 2 } as const;
const MIB = 1024 ** 2;

/**
 * Returns the members with their settings limited to their shares. Throws INVALID_ARGUMENT if the memory budget is too
 * small.
 */
export function withShares(members: readonly ConfiguredRole[], memoryBytes: number): ConfiguredRole[] {
  const bytesOf = divide(members, memoryBytes);
  const connections = Math.ceil(connectionsMaxOf(Infinity) / members.length);
  // A log takes as much heap at the learner as at the acceptor, so with both in one process, derive `logs.max` from
  // half the heap.
  const heapBytes = heapLimit() / (members.some(({ program }) => program.role === 'learner') ? 2 : 1);
  return members.map((member) => {
    const { program, config, shown } = member;
    const memory = bytesOf(member);
    return {
      ...member,
      config: {
        ...config,
        memory,
        'connections.max': Math.min(config['connections.max'], connections),
        ...(program.role === 'acceptor' && { 'logs.max': logsMaxOf(config as AcceptorConfig, heapBytes) }),
      },
      shown: { memory: `${mib(memory)} (its share of ${mib(memoryBytes)})`, ...shown },
    };
  });
}

function divide(members: readonly ConfiguredRole[], bytes: number): (member: ConfiguredRole) => number {
  const sum = (of: (member: ConfiguredRole) => number): number => members.reduce((total, each) => total + of(each), 0);
  const taken = sum(({ config }) => config.memory ?? 0);
  const weightOf = ({ program, config }: ConfiguredRole): number =>
    config.memory === undefined ? WEIGHTS[program.role] : 0;
  const weights = sum(weightOf);
  const needed = taken + weights * MEMORY_BYTES_MIN;
  if (needed > bytes)
    throw new SynodError(
      'INVALID_ARGUMENT',
      `Cannot start: the memory budget of this process is ${mib(bytes)}, and its members need ${sizeText(needed)}. ` +
        `Give it a heap (node --max-old-space-size) and a container of at least twice that, and raise --memory if it is set${taken > 0 ? ", or lower the members' own settings of memory" : ''}`,
    );
  return (member) => member.config.memory ?? Math.floor(((bytes - taken) * weightOf(member)) / weights);
}

function mib(bytes: number): string {
  return `${Math.floor(bytes / MIB)}MiB`;
}
