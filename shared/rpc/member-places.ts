/** What members may hold at one port (R14). It is apart from what clients hold, so that these cannot shut members out. */
import type { EventEmitter } from 'node:events';
import { SynodError } from '../base/errors.ts';
import { Shares } from '../base/shares.ts';
import type { Refusal } from './server/limits.ts';
import type { Caller } from '../wire/codec/header.ts';
import type { Holding } from './places.ts';

/** One member gets half of each. Members at one address may have to share that half: docs/security.md has the sums. */
const MEMBER_LIMITS = { calls: 16_384, streams: 4_096, 'requests.size': 256 * 1024 * 1024 };
export type MemberLimits = Readonly<typeof MEMBER_LIMITS>;

const UNITS = { calls: 'calls', streams: 'streams', 'requests.size': 'bytes of requests' };
const HELLO_SECONDS = 10;

export class MemberPlaces {
  readonly #shares: Readonly<Record<keyof MemberLimits, Shares>>;
  readonly #onRefused: ((refusal: Refusal) => void) | undefined;

  constructor(limits?: Partial<MemberLimits>, onRefused?: (refusal: Refusal) => void) {
    const { calls, streams, 'requests.size': bytes } = { ...MEMBER_LIMITS, ...limits };
    this.#shares = { calls: new Shares(calls), streams: new Shares(streams), 'requests.size': new Shares(bytes) };
    this.#onRefused = onRefused;
  }

  /** A place for a call or a stream. Throws RESOURCE_EXHAUSTED if there is none for this member. */
  take(what: 'calls' | 'streams', peer: string, caller: Caller | undefined): Holding {
    // Without a number in its certificate, a member can claim any number, and open any number of connections.
    const member = caller?.id === undefined ? peer.replace(/:\d+$/, '') : caller.name;
    this.#take(what, member, 1);
    let held = { places: 1, bytes: 0 };
    return {
      take: (bytes) => {
        this.#take('requests.size', member, bytes);
        held.bytes += bytes;
      },
      giveBack: () => {
        this.#shares[what].giveBack(member, held.places);
        this.#shares['requests.size'].giveBack(member, held.bytes);
        held = { places: 0, bytes: 0 };
      },
    };
  }

  /** Fails a stream whose first message does not come. */
  awaitHello(stream: EventEmitter, fail: (error: SynodError) => void): void {
    // Ticks, not the clock: after a pause of this process, the hello may wait unread in the socket.
    let seconds = 0;
    const timer = setInterval(() => {
      if (++seconds < HELLO_SECONDS) return;
      clearInterval(timer);
      this.#onRefused?.('members.hello.time');
      fail(
        new SynodError(
          'UNAVAILABLE',
          `no hello came on this stream, and members.hello.time is ${String(HELLO_SECONDS)} s; open it again, and send the hello at once`,
        ),
      );
    }, 1_000).unref();
    const stop = (): void => {
      clearInterval(timer);
    };
    // Unlike `once`, this does not make messages flow before the handler listens.
    for (const event of ['data', 'close', 'cancelled', 'finish']) stream.prependOnceListener(event, stop);
  }

  #take(what: keyof MemberLimits, member: string, count: number): void {
    const shares = this.#shares[what];
    if (shares.take(member, count)) return;
    this.#onRefused?.(`members.${what}.max`);
    throw new SynodError(
      'RESOURCE_EXHAUSTED',
      `members have ${shares.taken} ${UNITS[what]} in progress here, ${shares.takenBy(member)} of them from ${member}, and members.${what}.max is ${shares.max}, of which one member gets half; try again later`,
    );
  }
}
