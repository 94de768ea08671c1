/** What acceptors ask one another in order to change the configuration (R17), and how their answers are gathered. */
import { messageOf } from '#shared/base/errors.ts';
import type { Ballot } from '#shared/paxos/ballot.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import type { Introduction, IntroductionAnswer } from '#shared/membership/introduction.ts';
import type { Decree, Register, Successor } from '#shared/membership/successor.ts';
import type { Exchange, Exchanged, HandedOver, Listed, Listing, Wanted } from '#shared/wire/codec/succession.ts';

/** The fields by which a message header identifies a configuration. */
export type Named = Pick<Configuration, 'id' | 'number'>;

/** Another acceptor, or this one. Every call ends within the time that `CALL_MS` gives it. */
export interface Peer {
  introduce(configuration: Named, introduction: Introduction): Promise<IntroductionAnswer>;
  exchange(request: Exchange): Promise<Exchanged>;
  /** Sends a Prepare for the decree, or an Accept if `successor` is given. */
  ballot(decree: Decree, ballot: Ballot, successor?: Successor): Promise<Register & { disk: string }>;
  list(request: Listing): Promise<Listed>;
  /**
   * Requests the votes of these logs for a state transfer. `number` is that of the new configuration, which the caller
   * is joining.
   */
  handOver(number: number, logs: readonly Wanted[]): Promise<HandedOver>;
}

/** The timeout of each call, in milliseconds. `reserve` is long, because reserving a journal writes a whole segment. */
export const CALL_MS = {
  status: 3_000,
  introduce: 1_000,
  exchange: 1_000,
  reserve: 20_000,
  ballot: 3_000,
  handOver: 10_000,
} as const;

export interface Gathered<T> {
  readonly answers: readonly T[];
  /** One message for each acceptor whose call failed, with the reason. */
  readonly failures: readonly string[];
}

/**
 * Collects the replies to parallel calls. Resolves as soon as they satisfy `isEnough`, or when all calls have ended.
 */
export function gather<T>(
  calls: readonly (readonly [acceptor: number, answer: Promise<T>])[],
  isEnough: (answers: readonly T[]) => boolean = () => false,
): Promise<Gathered<T>> {
  return new Promise((resolve) => {
    const answers: T[] = [];
    const failures: string[] = [];
    const resolveIfDone = (): void => {
      if (answers.length + failures.length === calls.length || isEnough(answers))
        resolve({ answers: [...answers], failures: [...failures] });
    };
    for (const [acceptor, call] of calls)
      call
        .then(
          (answer) => answers.push(answer),
          (error: unknown) => failures.push(`acceptor ${acceptor}: ${messageOf(error)}`),
        )
        .then(resolveIfDone, resolveIfDone);
    if (calls.length === 0) resolveIfDone();
  });
}

/** Converts acceptor positions to a bit mask. */
export function setOf(positions: Iterable<number>): number {
  return [...positions].reduce((set, position) => set | (1 << position), 0);
}
