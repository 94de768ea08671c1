/** The settings of a proposer. */
import { z } from 'zod';
import { LIMITS } from '../../shared/base/limits.ts';
import { BUSY_LOGS_MAX } from './busy-logs.ts';
import { PROPOSER_DEFAULTS } from '../../shared/paxos/proposer/types.ts';
import { ACCEPTORS_MAX, ACCEPTORS_MIN } from '../../shared/paxos/quorum/quorum.ts';
import { addressBook, commonSettings, discoverySettings, quorumFault } from '../../shared/host/settings.ts';
import { choice, duration, integer, isFixed, optional, size } from '../../shared/process/config/values.ts';

const MIB = 1024 * 1024;
const ms = (of: number): string => `${of}ms`;

export const proposerSettings = z
  .object({
    ...commonSettings,
    ...addressBook,
    ...discoverySettings,
    'proposals.in-flight.max': integer({
      describe:
        'the maximum number of proposals held by this proposer; one caller gets half, and stores may use a quarter more',
      default: String(PROPOSER_DEFAULTS.inFlightMax),
      min: 1,
      max: 1_000_000,
    }),
    'proposals.logs.max': integer({
      describe:
        'how many logs one caller keeps busy before its other proposals wait; a log counts for a second at most',
      default: String(BUSY_LOGS_MAX),
      min: 1,
      max: 1_000_000,
    }),
    'logs.caller.max': optional(
      integer({
        describe:
          'the maximum number of new logs and decrees that one caller gets here once the cluster has four fifths of logs.max; if not set, a hundredth of logs.max',
        max: LIMITS.logsMax,
      }),
    ),
    pipeline: integer({
      describe:
        'the number of batches of a log in flight; raise it for long distances; with fewer, each batch has more values',
      default: String(PROPOSER_DEFAULTS.pipeline),
      min: 1,
      max: 1_000,
    }),
    'stream.queue.bytes': size({
      describe: 'the maximum size of messages that wait for a slow acceptor, proposer or client',
      default: '16MiB',
      min: 4 * MIB,
    }),
    'heartbeat.interval': duration({
      describe: 'how often this proposer sends heartbeats to the others',
      default: ms(PROPOSER_DEFAULTS.heartbeatMs),
      min: 10,
      max: 10_000,
    }),
    'peer.silence.min': duration({
      describe:
        'another proposer counts as dead after a random time without heartbeats, between this and peer.silence.max',
      default: ms(PROPOSER_DEFAULTS.silenceMsMin),
      min: 20,
      max: 60_000,
    }),
    'peer.silence.max': optional(
      duration({
        describe: 'the upper end of that range (default: a third more than peer.silence.min)',
        min: 20,
        max: 60_000,
      }),
    ),
    'round.timeout': duration({
      describe: 'how long a phase waits for its quorum before it is retried',
      default: ms(PROPOSER_DEFAULTS.timeoutMs),
      min: 20,
      max: 60_000,
    }),
    'fast.timeout': duration({
      describe: 'how long a value may lack a fast quorum before a classic ballot decides',
      default: ms(PROPOSER_DEFAULTS.fastMs),
      min: 10,
      max: 60_000,
    }),
    'fast.recovery': choice(['coordinated', 'classic'], {
      describe: 'what resolves a collision in an opened log: its opener (coordinated), or a leader (classic)',
      default: PROPOSER_DEFAULTS.fastRecovery,
    }),
    'fast.collisions.max': integer({
      describe: 'the percentage of the last 100 slots that may collide before the log goes to a leader',
      default: String(PROPOSER_DEFAULTS.fastCollisionsMax),
      min: 0,
      max: 100,
    }),
    'fast.wait.min': duration({
      describe: 'how long a log stays with a leader before it is opened for fast voting; doubles up to fast.wait.max',
      default: ms(PROPOSER_DEFAULTS.fastWaitMsMin),
      min: 10,
      max: 3_600_000,
    }),
    'fast.wait.max': duration({
      describe: 'the upper end of that range',
      default: ms(PROPOSER_DEFAULTS.fastWaitMsMax),
      min: 10,
      max: 3_600_000,
    }),
    'history.proposals': integer({
      describe: 'the number of records of past proposals (synodctl history)',
      default: '4096',
      max: 100_000,
    }),
    'history.bytes': size({
      describe: 'the maximum size of the texts in these records',
      default: '4MiB',
      min: 64 * 1024,
      max: 1024 * MIB,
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
    if (silenceMsMax(config) < config['peer.silence.min'])
      fault(
        `--peer-silence-max is ${ms(silenceMsMax(config))}, below --peer-silence-min, which is ${ms(config['peer.silence.min'])}`,
      );
    if (config['fast.wait.max'] < config['fast.wait.min'])
      fault(
        `--fast-wait-max is ${ms(config['fast.wait.max'])}, below --fast-wait-min, which is ${ms(config['fast.wait.min'])}`,
      );
    if (config['peer.silence.min'] < 2 * config['heartbeat.interval'])
      fault(
        `--peer-silence-min is ${ms(config['peer.silence.min'])}: at least two heartbeats (--heartbeat-interval, ${ms(config['heartbeat.interval'])}) must fit in it`,
      );
  });

export type ProposerConfig = z.output<typeof proposerSettings>;

/** `peer.silence.max`, or its default, which follows `peer.silence.min`. Milliseconds. */
export function silenceMsMax(config: { 'peer.silence.min': number; 'peer.silence.max'?: number | undefined }): number {
  const ratio = PROPOSER_DEFAULTS.silenceMsMax / PROPOSER_DEFAULTS.silenceMsMin;
  return config['peer.silence.max'] ?? Math.round(ratio * config['peer.silence.min']);
}
