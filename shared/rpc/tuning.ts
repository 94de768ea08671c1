/** The options that a caller can set for a connection and for a call. */

export interface ChannelTuning {
  /** The HTTP/2 receive window: how many bytes the peer may send before it needs a WINDOW_UPDATE. */
  readonly receiveWindowBytes?: number;
  /** How long the peer may leave a ping unanswered before the connection is closed, in milliseconds. */
  readonly silenceMsMax?: number;
}

/** The default tuning. The window is large enough for bulk transfers over long distances. */
export const USUAL_TUNING = { receiveWindowBytes: 16 * 1024 * 1024, silenceMsMax: 1_000 } as const;

/**
 * The tuning for connections that receive many values, possibly over slow links. A ping's reply is queued behind up to
 * one window of data, so with these numbers a link of 200 KB/s stays connected.
 */
export const FOR_VALUES: ChannelTuning = { receiveWindowBytes: 2 * 1024 * 1024, silenceMsMax: 10_000 };

/**
 * The milliseconds that a new connection gets for its handshakes before a failed call may replace it. This is slightly
 * less than a typical call attempt.
 */
export const STUCK_MS = 1_800;

export interface CallTuning {
  /** The timeout in milliseconds. The call then fails with DEADLINE_EXCEEDED, and its outcome is unknown. */
  readonly timeoutMs: number;
  /** Cancels the call. */
  readonly signal?: AbortSignal;
  readonly headers?: Readonly<Record<string, string>>;
}
