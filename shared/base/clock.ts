/** Time and randomness as ports. No safety argument depends on a clock (R13): timers may fire early or late without harm. */
export interface Clock {
  /** Monotonic milliseconds of this process, with fractions. */
  now(): number;
  /** Calls back once after `ms` milliseconds; the function returned cancels it and may be called at any time. */
  after(ms: number, callback: () => void): () => void;
}

export interface Random {
  /** A number in [0, 1). */
  next(): number;
}
