/** The logs of which a slow learner has missed something. It gets their heads when its queue is empty (R14). */
import type { Ended, Fetched, Head } from '../../../shared/paxos/messages.ts';

/** How many heads are requested at once. */
const HEADS_A_PAGE = 1_000;

export class DirtyLogs extends Set<string> {
  /** An answer did not fit into the queue. A learner can ask for any name, so a log without slots is not remembered. */
  onLost(answer: Head | Fetched | Ended): void {
    if (answer.kind === 'ended' || answer.highest >= 0 || answer.watermark > 0) this.add(answer.log);
  }

  /** Removes the next logs, and returns them. */
  takePage(): string[] {
    const page: string[] = [];
    for (const log of this) {
      this.delete(log);
      if (page.push(log) === HEADS_A_PAGE) break;
    }
    return page;
  }
}
