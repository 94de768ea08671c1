/** The acceptors that have told a leader that they have no place for new slots. */
export class FullAcceptors {
  /** As a set of bits. */
  positions = 0;
  /** The last reason that one gave. */
  reason: 'space' | 'logs' = 'space';
  /** When each last said so, by position. */
  readonly #saidAt: number[] = [];

  add(acceptor: number, reason: 'space' | 'logs', now: number): void {
    this.positions |= 1 << acceptor;
    this.reason = reason;
    this.#saidAt[acceptor] = now;
  }

  remove(acceptor: number): void {
    this.positions &= ~(1 << acceptor);
  }

  /**
   * A full acceptor says so each time that a batch is sent again. One that has not since `time` is cut off or has promised a higher
   * ballot, and a leader that waited for its room would keep the log for ever.
   */
  forgetUpTo(time: number): void {
    this.#saidAt.forEach((saidAt, acceptor) => {
      if (saidAt <= time) this.remove(acceptor);
    });
  }
}
