/** Limits that all members of a cluster share. They are constants because they must be the same everywhere. */
export const LIMITS = {
  /** Bytes of one value as stored in a slot: 1.5 MiB for the client's payload, as in etcd, and 64 KiB for its envelope. */
  valueBytesMax: 1.5 * 1024 * 1024 + 64 * 1024,
  /** Bytes of a log's name in UTF-8. */
  logNameBytesMax: 256,
  /** Logs of one cluster. Acceptors with a small heap take fewer (`logs.max`). */
  logsMax: 100_000,
  /** Logs in each list of a learner's status. */
  statusLogsMax: 1_000,
  /** Logs with the reserved prefix: those of probes, state machines and stores. Up to this number, `logsMax` does not refuse them. */
  ownLogsMax: 5_000,
  /** Logs that were ended. A few bytes of each stay at every acceptor and learner, for ever. */
  endedLogsMax: 1_000_000,
  /** Values of one Accept. */
  batchValuesMax: 1_000,
  /** Bytes of one Accept; one value of any legal size always fits. */
  batchBytesMax: 1024 * 1024,
  /** Proposals that one leader has in flight, across all its logs. */
  inFlightMax: 10_000,
  /** An Accept ends at most this many slots above the watermark, because every slot below a vote must be filled eventually. */
  slotsAheadMax: 65_536,
  /** A fast Accept is at most this many slots above the greatest vote and watermark: there is no leader that would fill the gap. */
  fastSlotsAheadMax: 1_024,
  /** The rounds of a log end here, so that the numbers after them are exact, too. */
  roundMax: 2 ** 52,
  /** Slots of a log are below this number, so that the numbers after them are exact, too. */
  slotsMax: 2 ** 52,
  /** A store begins at this revision at the latest, so that the revisions after it are exact, too. */
  firstRevisionMax: 2 ** 53 - 2 ** 48,
  /** Sequence numbers of a session end here, so that the numbers after them are exact, too. */
  sequenceMax: 2 ** 52,
  /** How far a sequence number may be above the last one that the client acknowledged. */
  sessionWindow: 1_024,
  /** Sessions that one log keeps. Opening another one expires the session that was unused the longest, in log order. */
  sessionsMax: 10_000,
  /** A request id lasts at least this long. Milliseconds. */
  requestIdMs: 5 * 60_000,
  /** Request ids that one log keeps. It refuses further ones until some have expired. */
  requestsMax: 1_000_000,
  requestIdBytesMax: 256,
  /** The result of a command with a request id is kept for retries up to this size. */
  keptResultBytesMax: 4_096,
  /** Bytes of one gRPC message between roles: a batch with the largest value, and its envelope. */
  messageBytesMax: 4 * 1024 * 1024,
} as const;

/** The logs of clients and Synod's own together. */
export function allLogsMax(): number {
  return LIMITS.logsMax + LIMITS.ownLogsMax;
}

/** A value up to this size is small. Clients, proposers and learners hold back only larger ones, so that these fill no stream. */
export const SMALL_VALUE_BYTES = 2 * 1024;

/** Logs whose names start with this prefix are internal (the probe). */
export const RESERVED_LOG_PREFIX = 'synod.';

/**
 * Client ids that start with these hex digits belong to the proposers' own sessions, in which they send proposals without an id. A client
 * that draws 16 random bytes never gets one.
 */
export const RESERVED_CLIENT_PREFIX = 'ffffffffffff';

/** The log of a proposer's probes, after so many of its logs were ended: the name of an ended log is not used again. */
export function probeLog(proposer: number, ended: number): string {
  return `${RESERVED_LOG_PREFIX}probe.${proposer}${ended === 0 ? '' : `.${ended + 1}`}`;
}

/** Whether Synod uses this name only to see that acceptors answer. Nothing but no-ops is chosen there. */
export function isProbeLog(log: string): boolean {
  return /^synod\.(?:|probe(?:\.[1-9]\d*){0,2})$/.test(log);
}
