/** What the caller chooses for a connection, and for a call. */

export interface ChannelTuning {
  /** Bytes the peer may send on one connection before it hears from us. */
  readonly receiveWindowBytes?: number;
  /** How long the peer may answer nothing before the connection is given up. Milliseconds. */
  readonly silenceMsMax?: number;
}

/** The window is for bulk from far away. */
export const USUAL_TUNING = { receiveWindowBytes: 16 * 1024 * 1024, silenceMsMax: 1_000 } as const;

/**
 * For connections on which many values come, some of them over slow links. The answer to a ping comes after all that is on its way, which is
 * at most the window: with these two, 200 KB a second are enough.
 */
export const FOR_VALUES: ChannelTuning = { receiveWindowBytes: 2 * 1024 * 1024, silenceMsMax: 10_000 };

/** The time that a new connection has for its handshakes, however many calls fail meanwhile: a little less than a usual attempt. Milliseconds. */
export const STUCK_MS = 1_800;

export interface CallTuning {
  /** Milliseconds until the call ends with DEADLINE_EXCEEDED, whose outcome is unknown. */
  readonly timeoutMs: number;
  /** Cancels the call. */
  readonly signal?: AbortSignal;
  readonly headers?: Readonly<Record<string, string>>;
}
