/**
 * The server side of the calls between acceptors (R17). An acceptor also calls it directly when it addresses itself.
 */
import type { Clock } from '#shared/base/clock.ts';
import { SynodError } from '#shared/base/errors.ts';
import { sleep } from '#shared/base/retry.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import type { Introduction, IntroductionAnswer } from '#shared/membership/introduction.ts';
import type { Refusal } from '#shared/membership/refusals.ts';
import { grant, isConfiguration, withMembers } from '#shared/membership/successor.ts';
import type { Decree, Register, Successor } from '#shared/membership/successor.ts';
import type { Ballot } from '#shared/paxos/ballot.ts';
import type { Contacts, Own } from '#shared/reconfiguration/contacts.ts';
import { CALL_MS, type Named, type Peer } from '#shared/reconfiguration/peer.ts';
import type {
  Exchange,
  Exchanged,
  HandedOver,
  Listed,
  Listing,
  Standing,
  Wanted,
} from '#shared/wire/codec/succession.ts';
import { unavailable } from '../membership.ts';
import type { Epoch } from './epoch.ts';
import type { Journals } from './journals.ts';
import type { TransferSource } from './transfer-source.ts';

/** Interval at which `awaitEpoch` checks whether the requested epoch has opened, in milliseconds. */
const CATCH_UP_MS = 2;

/** The part of `Configurations` that `LocalPeer` needs. */
interface Answering extends Pick<
  Own,
  'acceptor' | 'disk' | 'history' | 'proposed' | 'members' | 'learn' | 'learnMembers'
> {
  readonly number: number;
  readonly epochs: ReadonlyMap<number, Epoch>;
  readonly contacts: Contacts;
  readonly standing: Standing;
  readonly refusal: Refusal | undefined;
  readonly isMember: boolean;
  readonly canVote: boolean;
  epochOf(named: Named): Epoch | undefined;
  requireRunning(): void;
}

export class LocalPeer implements Peer {
  readonly #own: Answering;
  readonly #journals: Journals;
  readonly #clock: Clock;
  readonly #name: string;

  constructor(own: Answering, journals: Journals, clock: Clock) {
    this.#own = own;
    this.#journals = journals;
    this.#clock = clock;
    this.#name = `acceptor ${own.acceptor}`;
  }

  /**
   * Returns the epoch of a configuration, or rejects with NOT_FOUND. If the caller is ahead of this acceptor, waits
   * briefly for the epoch to open, because the caller's retry would come much later.
   */
  async awaitEpoch(named: Named): Promise<Epoch> {
    const [own, clock] = [this.#own, this.#clock];
    const { number } = named;
    const isAhead = (): boolean => number > 1 && number >= own.number && !own.epochs.has(number);
    for (const end = clock.now() + CALL_MS.introduce / 2; isAhead() && clock.now() < end;)
      await sleep(clock, CATCH_UP_MS);
    const epoch = own.epochOf(named);
    if (epoch !== undefined) return epoch;
    const why = isAhead() && this.#journals.trouble !== undefined ? ` yet: ${this.#journals.trouble}` : '';
    throw new SynodError('NOT_FOUND', `${this.#name} has no part in configuration ${number} (${named.id})${why}`);
  }

  /**
   * Answers an introduction (R5) in the named configuration, even a closed one. With `isDoubted`, the caller's identity
   * is unconfirmed, and nothing that it reports is recorded.
   */
  async introduce(named: Named, introduction: Introduction, isDoubted = false): Promise<IntroductionAnswer> {
    const { core } = await this.awaitEpoch(named);
    return core.membership.introduce(introduction, isDoubted);
  }

  async exchange({ number, history, reserve, memberList, members }: Exchange): Promise<Exchanged> {
    const own = this.#own;
    own.requireRunning();
    own.learn(history);
    if (members !== undefined) own.learnMembers(members);
    const newest = own.history.at(-1);
    if (reserve) await this.#reserveAfter(number, history.at(-1));
    return {
      standing: own.standing,
      history: (newest?.number ?? 0) > number ? own.history : [],
      proposed: own.proposed,
      members: own.members.chosen.number > memberList ? own.members.chosen : undefined,
    };
  }

  /** Creates the journal for the configuration that will follow the caller's. */
  async #reserveAfter(number: number, theirs: Configuration | undefined): Promise<void> {
    const own = this.#own;
    const newest = own.history.at(-1);
    if (newest?.id !== theirs?.id)
      throw new SynodError('FAILED_PRECONDITION', `${this.#name} knows another configuration than number ${number}`);
    // A standby that cannot reach a quorum of the current members could not copy their logs. Refuse now, because a
    // chosen configuration cannot be undone.
    if (newest !== undefined && !own.isMember && !(await own.contacts.reachesQuorum(newest)))
      throw new SynodError(
        'FAILED_PRECONDITION',
        `${this.#name} cannot connect to a quorum of the present members: too many may be down or have lost their disks. If not, check their addresses, and the network between them`,
      );
    // Wait for queued disk work, which may still be opening the journal of the current configuration.
    await this.#journals.enqueueWithin(CALL_MS.reserve, () => Promise.resolve());
    if (number === own.number) await this.#journals.reserve(number + 1);
  }

  ballot(decree: Decree, ballot: Ballot, successor?: Successor): Promise<Register & { disk: string }> {
    const own = this.#own;
    return this.#journals.enqueueWithin(CALL_MS.ballot, async () => {
      const present = own.history.at(-1);
      const state = withMembers(this.#journals.state, own.members.chosen);
      const known = state.members.number;
      if (present?.id !== decree.configuration)
        throw new SynodError('FAILED_PRECONDITION', `${this.#name} is not in configuration ${decree.configuration}`);
      // R18: the ballot must refer to this acceptor's list of members, and that list must be no older than the one the
      // configuration records. Decrees on older lists were decided by the previous configuration.
      if (known !== decree.memberList || known < (present.memberList ?? 0))
        throw new SynodError(
          'FAILED_PRECONDITION',
          `${this.#name} has list ${known} of the members, and another is meant`,
        );
      if (successor !== undefined && !follows(successor, present, known))
        throw new SynodError('INVALID_ARGUMENT', 'the successor does not follow the present configuration and list');
      if (!own.canVote)
        throw unavailable(own, own.refusal ?? { kind: 'starting', step: 'it is still copying the logs' });
      const register = grant(state.register, ballot, successor);
      if (register !== state.register) await this.#journals.save({ ...state, register });
      return { ...register, disk: own.disk };
    });
  }

  async list(request: Listing): Promise<Listed> {
    return this.#sourceFor(request.number).list(request);
  }

  async handOver(number: number, logs: readonly Wanted[]): Promise<HandedOver> {
    return this.#sourceFor(number).pages(logs);
  }

  /**
   * Returns the source from which members of configuration `number` can copy logs: this acceptor's epoch of that
   * configuration, or of the previous one once it is durably closed. The epoch must have all logs, and have passed the
   * rollback check (R5).
   */
  #sourceFor(number: number): TransferSource {
    const stored = this.#journals.state.history.at(-1)?.number ?? 1;
    const epoch = [number, number - 1]
      .map((each) => (each <= stored && this.#journals.isComplete(each) ? this.#own.epochs.get(each) : undefined))
      .find((each) => each !== undefined && each.core.membership.refusal === undefined);
    if (epoch !== undefined && number > 1 && stored >= number) return epoch.source;
    throw new SynodError('UNAVAILABLE', `it has nothing to hand over for configuration ${number}`);
  }
}

function follows(successor: Successor, present: Configuration, memberList: number): boolean {
  if (!isConfiguration(successor))
    return successor.number === memberList + 1 && successor.configuration === present.number;
  const { previous, number, memberList: itsList = 0 } = successor;
  return previous === present.id && number === present.number + 1 && itsList === memberList;
}
