/** The settings of a proposer. */
import * as z from 'zod';
import { LIMITS } from '#shared/base/limits.ts';
import { PROPOSER_DEFAULTS } from '#shared/paxos/proposer/context.ts';
import { ACCEPTORS_MAX, ACCEPTORS_MIN } from '#shared/paxos/quorum/quorum.ts';
import { addressBook, commonSettings, discoverySettings, quorumFault } from '#shared/host/settings.ts';
import { choice, duration, integer, isFixed, optional } from '#shared/process/config/values.ts';

const ms = (of: number): string => `${of}ms`;

export const proposerSettings = z
  .object({
    ...commonSettings,
    ...addressBook,
    ...discoverySettings,
    'proposals.in-flight.max': integer({
      describe:
        'the maximum number of unanswered proposals at this proposer; proposals for stores may exceed it by a quarter',
      default: String(LIMITS.inFlightMax),
      min: 1,
      max: 1_000_000,
    }),
    pipeline: integer({
      describe:
        'the maximum number of batches in flight for each log; raise it on high-latency networks; a lower number gives larger batches',
      default: String(PROPOSER_DEFAULTS.pipeline),
      min: 1,
      max: 1_000,
    }),
    'heartbeat.interval': duration({
      describe: 'how often this proposer sends heartbeats to the others',
      default: ms(PROPOSER_DEFAULTS.heartbeatMs),
      min: 10,
      max: 10_000,
    }),
    'peer.silence.min': optional(
      duration({
        describe:
          'the time without heartbeats after which another proposer counts as dead; up to a third is added at random, and more while heartbeats are late; ' +
          `if not set, three heartbeats, and at least ${ms(PROPOSER_DEFAULTS.silenceMsMin)}`,
        min: 20,
        max: 60_000,
      }),
    ),
    'round.timeout': duration({
      describe: 'how long a phase waits for its quorum before it is retried; longer while answers are slow',
      default: ms(PROPOSER_DEFAULTS.timeoutMs),
      min: 20,
      max: 60_000,
    }),
    'fast.timeout': duration({
      describe: 'how long a FAST proposal waits for a fast quorum before a classic ballot decides its slot',
      default: ms(PROPOSER_DEFAULTS.fastMs),
      min: 10,
      max: 60_000,
    }),
    'fast.recovery': choice(['coordinated', 'classic'], {
      describe:
        'who resolves a collision of FAST proposals: the proposer that opened the log for fast voting (coordinated), or a leader (classic)',
      default: PROPOSER_DEFAULTS.fastRecovery,
    }),
    'fast.collisions.max': integer({
      describe: 'the percentage of the last 100 slots that may collide before the log goes to a leader',
      default: String(PROPOSER_DEFAULTS.fastCollisionsMax),
      min: 0,
      max: 100,
    }),
    'history.proposals': integer({
      describe: 'the number of past proposals to keep for synodctl history',
      default: '4096',
      max: 100_000,
    }),
    'probe.interval': duration({
      describe: 'how often a probe checks that a quorum answers',
      default: ms(PROPOSER_DEFAULTS.probeMs),
      min: 100,
      max: 3_600_000,
    }),
  })
  .superRefine((config, context) => {
    const fault = (message: string): void => {
      context.addIssue({ code: 'custom', message });
    };
    if (isFixed(config.proposers) && !config.proposers.has(config.id))
      fault(
        `--id ${config.id} is not among the proposers ${[...config.proposers.keys()].join(', ')} (--proposers); ` +
          'the others would not know it',
      );
    const count = config.acceptors.size;
    const unsafe = quorumFault(config);
    if (count < ACCEPTORS_MIN || count > ACCEPTORS_MAX)
      fault(`--acceptors names ${count}; a cluster has ${String(ACCEPTORS_MIN)} to ${String(ACCEPTORS_MAX)}`);
    else if (unsafe !== undefined) fault(unsafe);
    const silenceMs = config['peer.silence.min'];
    if (silenceMs !== undefined && silenceMs < 2 * config['heartbeat.interval'])
      fault(
        `--peer-silence-min is ${ms(silenceMs)}: at least two heartbeats (--heartbeat-interval, ${ms(config['heartbeat.interval'])}) must fit in it`,
      );
  });

export type ProposerConfig = z.output<typeof proposerSettings>;

export function silenceMsOf(config: ProposerConfig): number {
  return config['peer.silence.min'] ?? Math.max(PROPOSER_DEFAULTS.silenceMsMin, 3 * config['heartbeat.interval']);
}
