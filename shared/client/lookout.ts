/**
 * Finds the new leader of a log for a stream whose proposer has fallen silent. A host that vanishes closes no connection, and a busy
 * proposer is silent too. So the stream stays where it is until another proposer names a new leader. Asking changes nothing in the cluster.
 */
import { realClock } from '../platform/clock.ts';
import type { Connection } from '../platform/grpc/connection.ts';
import type { ProposeStreamHello, ProposeStreamWelcome } from '../wire/gen/synod/v1/proposer.ts';
import { ProposerServiceService } from '../wire/gen/synod/v1/proposer_service.ts';
import type { ProposeStreamResponse } from '../wire/gen/synod/v1/proposer_service.ts';
import { Line } from './large-values.ts';
import { sleep } from './retry.ts';
import type { Routes } from './routes.ts';
import { onEnd } from './stream-messages.ts';

/** A stream that has waited this long for an answer begins to ask, when it next looks at its time limits. Milliseconds. */
export const ASK_AFTER_MS = 150;
/** The pause after an answer without news. An election takes about so many short ones; after that, the cluster is only slow. */
const PAUSES = { shortMs: 20, short: 30, longMs: 250 };
/** The proposer that is asked may be gone as well. Milliseconds. */
const ANSWER_MS = 500;

export interface SilentStream {
  readonly connection: Connection;
  /** The proposer that chose its last value. */
  readonly leader: number;
  /** Must name a session: a hello without one opens one. */
  readonly hello: ProposeStreamHello;
  /** False once the stream has heard something, or has ended. */
  readonly isSilent: () => boolean;
  /** The routes lead to another proposer now. */
  readonly onMoved: () => void;
}

export class Lookout {
  readonly #routes: Routes;
  /** One question at a time: if the cluster is overloaded, all streams of a client are silent. */
  readonly #line = new Line(1);
  readonly #watched = new Set<object>();

  constructor(routes: Routes) {
    this.#routes = routes;
  }

  /** Asks the other proposers in turn while the stream is silent. Does nothing if it asks for this `key` already. Never rejects. */
  async watch(key: object, stream: SilentStream): Promise<void> {
    if (this.#watched.has(key)) return;
    this.#watched.add(key);
    for (let asked = 0; !(await this.#ask(stream, asked)); asked++)
      await sleep(realClock, asked < PAUSES.short ? PAUSES.shortMs : PAUSES.longMs, this.#routes.closed);
    this.#watched.delete(key);
  }

  /** True if there is nothing more to ask. */
  async #ask({ connection, leader, hello, isSilent, onMoved }: SilentStream, asked: number): Promise<boolean> {
    const { turn, leave } = this.#line.lineUp(1);
    await turn;
    const others = isSilent() && !this.#routes.closed.aborted ? this.#routes.others(connection) : [];
    const other = others[asked % others.length];
    const welcome = other === undefined ? undefined : await welcomeOf(other, hello);
    leave();
    if (other === undefined || !isSilent()) return true;
    // The list of proposers may have changed meanwhile, and may be empty.
    if (!this.#routes.others(connection).includes(other)) return false;
    if (welcome?.leader === undefined || welcome.leader === leader) return false;
    this.#routes.answered(other);
    this.#routes.leads(hello.log, other, welcome.leaderAddress);
    // The routes pass over a leader that has failed lately, and the new leader may be the silent proposer itself.
    if (this.#routes.pick(hello.log) !== connection) onMoved();
    return true;
  }
}

/** Opens a stream only for its welcome. Undefined if none comes in time. */
function welcomeOf(connection: Connection, hello: ProposeStreamHello): Promise<ProposeStreamWelcome | undefined> {
  return new Promise((resolve) => {
    const stream = connection.bidi(ProposerServiceService.proposeStream, { timeoutMs: ANSWER_MS });
    stream.on('data', ({ welcome }: ProposeStreamResponse) => {
      resolve(welcome);
    });
    onEnd(stream, connection, () => {
      resolve(undefined);
    });
    stream.end({ hello, proposals: [] });
  });
}
