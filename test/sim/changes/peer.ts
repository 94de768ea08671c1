/** Calls between acceptors, sent over the simulated network and checked by the oracle at the acceptor that answers. */
import { SynodError } from '#shared/base/errors.ts';
import type { Configurations } from '../../../services/acceptor/reconfiguration/configurations.ts';
import { CALL_MS, type Peer } from '#shared/reconfiguration/peer.ts';
import type { Clock } from '#shared/base/clock.ts';
import { readExchanged, readHandedOver, writeExchanged, writeHandedOver } from '#shared/wire/codec/succession.ts';
import type { Prng } from '../../support/prng.ts';
import type { SimAcceptor } from '../acceptor.ts';

/** The calling side: one start of an acceptor's process. */
export interface Caller {
  readonly acceptor: SimAcceptor;
  readonly clock: Clock;
  readonly lives: () => boolean;
  readonly prng: Prng;
}

type Ask<T> = (own: Configurations) => Promise<T>;

/**
 * The probability that a request is delivered a second time, and the maximum delay of that duplicate. The delay is long
 * enough that it often arrives in a later configuration.
 */
const ECHO = { chance: 0.05, ms: 4_000 };
/** A seed has only a few requests about a successor, so they are repeated more often. */
const BALLOT_ECHO_CHANCE = 0.5;

export function peerOf(caller: Caller, to: SimAcceptor): Peer {
  const { acceptor, prng } = caller;
  const { world } = acceptor;
  const { delayMs, syncMs, faultsMs } = world.setup;
  const changing = <T>(limitMs: number, ask: Ask<T>, isRoutine = false, echoChance = ECHO.chance): Promise<T> => {
    const isFaulty = world.schedule.now < faultsMs;
    if (isFaulty && prng.chance(echoChance))
      world.schedule.after(prng.next() * ECHO.ms, () => {
        to.receive(() => {
          answer(to, ask, () => undefined);
        });
      });
    // Usually fail a lost call early, as a broken connection would, instead of waiting for its full timeout.
    const ms = isFaulty && prng.chance(0.01) ? limitMs : Math.min(limitMs, 100 + 15 * delayMs + 50 * syncMs);
    return call(caller, to, ms, ask, isRoutine);
  };
  return {
    introduce: (named, introduction) =>
      call(caller, to, CALL_MS.introduce, (own) => own.peer.introduce(named, introduction), false),
    exchange: (request) =>
      changing(
        request.reserve ? CALL_MS.reserve : CALL_MS.exchange,
        async (own) => readExchanged(writeExchanged(await own.peer.exchange(request))),
        !request.reserve,
      ),
    ballot: (decree, ballot, successor) => {
      if (successor !== undefined) world.reached('proposes', acceptor);
      return changing(CALL_MS.ballot, (own) => own.peer.ballot(decree, ballot, successor), false, BALLOT_ECHO_CHANCE);
    },
    list: (request) => changing(CALL_MS.handOver, (own) => own.peer.list(request)),
    handOver: (number, logs) => {
      world.reached('copies', acceptor);
      return changing(CALL_MS.handOver, async (own) =>
        readHandedOver(writeHandedOver(await own.peer.handOver(number, logs))),
      );
    },
  };
}

/**
 * Calls another acceptor, and rejects after `ms` without an answer. Set `isRoutine` for calls that are made every
 * second in all seeds: they use their own random stream, so they do not affect the fate of other messages.
 */
export function call<T>(caller: Caller, to: SimAcceptor, ms: number, ask: Ask<T>, isRoutine: boolean): Promise<T> {
  const { acceptor: from, clock, lives } = caller;
  const send = (a: SimAcceptor, b: SimAcceptor, deliver: () => void): void => {
    if (isRoutine) a.sendAside(b, deliver);
    else a.send(b, deliver);
  };
  return new Promise((done, failed) => {
    if (!lives()) return;
    const cancel = clock.after(ms, () => {
      failed(new SynodError('UNAVAILABLE', 'no answer', 'unknown'));
    });
    send(from, to, () => {
      answer(to, ask, (result) => {
        send(to, from, () => {
          if (!lives()) return;
          from.world.stir();
          cancel();
          if (result instanceof SynodError) failed(result);
          else done(result);
        });
      });
    });
  });
}

function answer<T>(at: SimAcceptor, ask: Ask<T>, give: (result: T | SynodError) => void): void {
  const { own, world } = at;
  if (own === undefined) return;
  world.stir();
  const giveIfAlive = (result: T | SynodError): void => {
    if (at.own === own) give(result);
  };
  ask(own).then(giveIfAlive, (error: unknown) => {
    if (error instanceof SynodError) giveIfAlive(error);
    else if (/ENOSPC|EIO|EMFILE/.test(String(error))) giveIfAlive(new SynodError('INTERNAL', String(error)));
    else if (at.own === own) world.fail(error);
  });
}

/**
 * Wraps an acceptor's peer handlers so that the oracle checks every answer, including answers to the acceptor's own
 * calls.
 */
export function watchAnswers(acceptor: SimAcceptor, own: Configurations): void {
  const { world, disk } = acceptor;
  const { chain } = world;
  const [exchange, ballot, handOver] = [
    own.peer.exchange.bind(own.peer),
    own.peer.ballot.bind(own.peer),
    own.peer.handOver.bind(own.peer),
  ];
  const seen = <T>(answered: Promise<T>, judge: (answer: T) => void): Promise<T> => {
    // Record a violation instead of rejecting the call, which the caller would simply retry.
    answered
      .then(
        (given) => {
          if (acceptor.own === own) judge(given);
        },
        () => undefined,
      )
      .catch(world.fail.bind(world));
    return answered;
  };
  own.peer.exchange = (request) =>
    seen(exchange(request), () => {
      if (!request.reserve) return;
      chain.reserved(request.number, own.disk);
      world.reached('reserves', acceptor);
    });
  own.peer.ballot = (decree, at, successor) =>
    seen(ballot(decree, at, successor), (register) => {
      chain.granted(own, decree, register, disk);
      if (successor !== undefined) world.reached('votes', acceptor);
    });
  own.peer.handOver = (number, logs) =>
    seen(handOver(number, logs), ({ source }) => {
      chain.handedOver(own, source.configuration, number, disk);
      world.reached('hands over', acceptor);
    });
}
