/** The settings of an acceptor. */
import * as z from 'zod';
import { LIMITS } from '#shared/base/limits.ts';
import { JOURNAL_DEFAULTS } from '#shared/journal/index.ts';
import { ACCEPTOR_DEFAULTS } from '#shared/paxos/acceptor/acceptor.ts';
import { ACCEPTORS_MIN } from '#shared/paxos/quorum/quorum.ts';
import {
  addressBook,
  commonSettings,
  dataDirectorySetting,
  discoverySettings,
  quorumFault,
} from '#shared/host/settings.ts';
import { duration, integer, optional, size } from '#shared/process/config/values.ts';
import { heapLimit } from '#shared/process/heap.ts';

const MIB = 1024 * 1024;
const mib = (bytes: number): string => `${bytes / MIB}MiB`;

export const acceptorSettings = z
  .object({
    ...commonSettings,
    acceptors: addressBook.acceptors,
    // All roles are started with the same addresses. An acceptor uses these two settings to decide which proposers and
    // learners may join the list of members.
    proposers: optional(addressBook.proposers),
    learners: optional(addressBook.learners),
    ...discoverySettings,
    data: dataDirectorySetting,
    // The minimum ensures that the largest message between roles fits into half a segment.
    'journal.segment.bytes': size({
      describe: 'the size of a journal segment, which is preallocated',
      default: mib(JOURNAL_DEFAULTS.segmentBytes),
      min: 16 * MIB,
      max: 1024 * MIB,
    }),
    'journal.bytes.max': size({
      describe:
        'refuse new slots when the journal exceeds this size; two more segments are reserved for slots in progress',
      default: mib(JOURNAL_DEFAULTS.bytesMax),
      min: 32 * MIB,
    }),
    'logs.max': optional(
      integer({
        describe: 'the maximum number of logs and decrees; if not set, one for each 12 KiB of the heap, up to 100,000',
        min: 1,
        max: LIMITS.logsMax,
      }),
    ),
    'trim.holders': optional(
      integer({
        describe:
          'the minimum number of learners that must have stored a slot before acceptors trim it; it can raise the number that the quorum system requires, but not lower it',
        min: 1,
        max: 1_000,
      }),
    ),
    'replace.after': optional(
      duration({
        describe:
          'replace a member automatically once an acceptor with an empty disk has been running at its address for this long; if not set, an operator must replace it',
        min: 1_000,
      }),
    ),
    'leader.grace': duration({
      describe: "for this long after a leader's last message, refuse other proposers that try to take over its logs",
      default: `${ACCEPTOR_DEFAULTS.graceMs}ms`,
      min: 1,
      max: 60_000,
    }),
  })
  .superRefine((config, context) => {
    const fault = (message: string): void => {
      context.addIssue({ code: 'custom', message });
    };
    // With fewer than `ACCEPTORS_MIN` acceptors there is no quorum system to check. That is harmless here: proposers
    // and learners refuse such a setting, and nothing is chosen without them.
    const unsafe = config.acceptors.size < ACCEPTORS_MIN ? undefined : quorumFault(config);
    if (unsafe !== undefined) fault(unsafe);
    const segment = config['journal.segment.bytes'];
    if (segment % 512 !== 0) fault(`--journal-segment-bytes must be a multiple of 512, not ${segment} bytes`);
    if (config['journal.bytes.max'] < 2 * segment)
      fault(
        `--journal-bytes-max must be at least two segments (--journal-segment-bytes), that is ${2 * segment} bytes, ` +
          `not ${config['journal.bytes.max']}`,
      );
  });

export type AcceptorConfig = z.output<typeof acceptorSettings>;

/**
 * Heap bytes budgeted for each log. A log with the longest name takes about 3 KB in an acceptor or learner, so logs use
 * at most a quarter of the heap.
 */
const HEAP_BYTES_A_LOG = 12 * 1024;

/** Returns `logs.max` if it is set. Otherwise derives the limit from the heap size, rounded down to thousands (R14). */
export function logsMaxOf(config: Pick<AcceptorConfig, 'logs.max'>, heapBytes = heapLimit()): number {
  const thousands = Math.max(1, Math.floor(heapBytes / HEAP_BYTES_A_LOG / 1_000));
  return config['logs.max'] ?? Math.min(1_000 * thousands, LIMITS.logsMax);
}
