/** Limits that all members of a cluster share. They are constants because they must be the same everywhere. */
export const LIMITS = {
  /** Bytes of one value as stored in a slot: 1.5 MiB for the client's payload, as in etcd, and 64 KiB for its envelope. */
  valueBytesMax: 1.5 * 1024 * 1024 + 64 * 1024,
  /** Bytes of a log's name in UTF-8. */
  logNameBytesMax: 256,
  /** Maximum number of logs in a cluster. Acceptors with a small heap allow fewer (`logs.max`). */
  logsMax: 100_000,
  /** Maximum number of logs in each list of a member's status. */
  statusLogsMax: 1_000,
  /**
   * Maximum number of internal logs: those of probes, state machines and stores. Up to this number, they can be created
   * even if `logsMax` is reached.
   */
  ownLogsMax: 5_000,
  /** Maximum number of ended logs. Each leaves a few bytes at every acceptor and learner forever. */
  endedLogsMax: 1_000_000,
  /** Maximum number of values in one Accept. */
  batchValuesMax: 1_000,
  /** Maximum bytes of values in one Accept. A single value of any legal size is always allowed. */
  batchBytesMax: 1024 * 1024,
  /** The default maximum number of pending proposals at one proposer, across all its logs. */
  inFlightMax: 10_000,
  /** An Accept ends at most this many slots above the watermark, because every slot below a vote must be filled eventually. */
  slotsAheadMax: 65_536,
  /** A fast Accept is at most this many slots above the greatest vote and watermark: there is no leader that would fill the gap. */
  fastSlotsAheadMax: 1_024,
  /** The highest round of a ballot. It leaves headroom below 2^53, so that arithmetic on rounds stays exact. */
  roundMax: 2 ** 52,
  /** All slots are below this number. It leaves headroom below 2^53, so that arithmetic on slots stays exact. */
  slotsMax: 2 ** 52,
  /**
   * The highest revision at which a store may begin. It leaves headroom below 2^53, so that later revisions stay exact.
   */
  firstRevisionMax: 2 ** 53 - 2 ** 48,
  /**
   * The highest sequence number of a session. It leaves headroom below 2^53, so that arithmetic on these numbers stays
   * exact.
   */
  sequenceMax: 2 ** 52,
  /** How far a sequence number may be above the last one that the client acknowledged. */
  sessionWindow: 1_024,
  /**
   * Maximum number of sessions in one log. Opening another one expires the least recently used session, by log order.
   */
  sessionsMax: 10_000,
  /** The minimum lifetime of a request id, in milliseconds. */
  requestIdMs: 5 * 60_000,
  /** Maximum number of request ids in one log. New ones are refused until some have expired. */
  requestsMax: 1_000_000,
  requestIdBytesMax: 256,
  /** The result of a command with a request id is kept for retries up to this size. */
  keptResultBytesMax: 4_096,
  /** Bytes of one gRPC message between roles: a batch with the largest value, and its envelope. */
  messageBytesMax: 4 * 1024 * 1024,
} as const;

/** Returns the maximum number of logs, counting both clients' logs and internal ones. */
export function allLogsMax(): number {
  return LIMITS.logsMax + LIMITS.ownLogsMax;
}

/**
 * Values up to this many bytes count as small. Clients, proposers and learners throttle only larger values, which could
 * fill a stream.
 */
export const SMALL_VALUE_BYTES = 2 * 1024;

/** Logs whose names start with this prefix are internal: those of probes, state machines and stores. */
export const RESERVED_LOG_PREFIX = 'synod.';

/**
 * Client ids that start with these hex digits belong to the proposers' own sessions, in which they send proposals without an id. A client
 * that draws 16 random bytes never gets one.
 */
export const RESERVED_CLIENT_PREFIX = 'ffffffffffff';

/**
 * Returns the name of a proposer's probe log. `ended` is the number of its earlier probe logs that were ended, whose
 * names cannot be reused.
 */
export function probeLog(proposer: number, ended: number): string {
  return `${RESERVED_LOG_PREFIX}probe.${proposer}${ended === 0 ? '' : `.${ended + 1}`}`;
}

/** Whether Synod uses this log only to check that acceptors reply. Only no-ops are chosen in such a log. */
export function isProbeLog(log: string): boolean {
  return /^synod\.(?:|probe(?:\.[1-9]\d*){0,2})$/.test(log);
}
