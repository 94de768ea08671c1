/**
 * What acceptors have last said about the logs in which nothing was chosen here since. One acceptor is believed about a floor, a watermark
 * or a leader, so a failure names the one that was alone in saying it. For people: it decides nothing.
 */
import type { FromAcceptor } from '../messages.ts';

/** R14: the oldest log makes room. */
const LOGS_MAX = 1_000;

interface Word {
  /** All slots below are chosen. */
  readonly below: number;
  readonly leader: number | undefined;
}

export class LoneWords {
  /** By log, and by the position of the acceptor. */
  readonly #words = new Map<string, Map<number, Word>>();
  readonly #acceptorAt: (position: number) => number;

  constructor(acceptorAt: (position: number) => number) {
    this.#acceptorAt = acceptorAt;
  }

  hear(acceptor: number, message: FromAcceptor): void {
    // A busy acceptor has not looked at the log.
    if (message.kind !== 'promised' && (message.kind !== 'rejected' || message.reason === 'busy')) return;
    const below = Math.max(message.watermark, message.floor);
    const leader = message.kind === 'rejected' && message.reason === 'led' ? message.leader : undefined;
    const words = this.#words.get(message.log) ?? new Map<number, Word>();
    this.#words.set(message.log, words.set(acceptor, { below, leader }));
    if (this.#words.size <= LOGS_MAX) return;
    const [oldest = ''] = this.#words.keys();
    this.#words.delete(oldest);
  }

  onChosen(log: string): void {
    this.#words.delete(log);
  }

  clear(): void {
    this.#words.clear();
  }

  /** The end of a message about a failure in the log; empty if no acceptor is alone. */
  hint(log: string): string {
    const words = [...(this.#words.get(log) ?? [])];
    const hints = words.map(([acceptor, { below, leader }]) => {
      const others = words.filter(([other]) => other !== acceptor).map(([, word]) => word);
      const only = `. So far only acceptor ${String(this.#acceptorAt(acceptor))} has said that`;
      // The leader comes first: such a refusal names a watermark, too, but that is not why it fails.
      if (leader !== undefined && others.every((word) => word.leader !== leader))
        return `${only} proposer ${String(leader)} leads the log`;
      const isAlone = below > Math.max(0, ...others.map((word) => word.below));
      return isAlone ? `${only} the slots below ${String(below)} are chosen` : '';
    });
    return hints.join('');
  }
}
