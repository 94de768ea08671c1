/**
 * A client for changing the acceptors of a running cluster (R17): plan a change, have it chosen, and wait until it is
 * done. The acceptors finish a chosen change on their own, so the caller can exit at any time and call again later.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { SynodError } from '#shared/base/errors.ts';
import { isTransient } from '#shared/base/retry.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { errorReader } from '#shared/client/errors.ts';
import { clientHeader } from '#shared/client/client.ts';
import { ClientError } from '#shared/client/index.ts';
import type { TlsFiles } from '#shared/client/index.ts';
import { securedBy } from '#shared/client/tls.ts';
import type { Newcomer, RequestedChange } from '#shared/reconfiguration/plan.ts';
import { positionIn } from '#shared/membership/configuration.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import { connect } from '#shared/rpc/connection.ts';
import type { Method } from '#shared/rpc/methods.ts';
import { secretFor } from '#shared/rpc/keyring.ts';
import { readConfiguration, readHistory, writeConfiguration } from '#shared/wire/codec/configuration.ts';
import { readMembers, writeListedMember, writeMemberName, writePlacement } from '#shared/wire/codec/members.ts';
import { readStanding } from '#shared/wire/codec/succession.ts';
import type { Standing } from '#shared/wire/codec/succession.ts';
import { ConfigurationServiceService as Service } from '#shared/wire/gen/synod/v1/configuration_service.ts';
import type { ChangeMembersResponse } from '#shared/wire/gen/synod/v1/configuration_service.ts';
import { Needed } from '#shared/wire/gen/synod/v1/members.ts';
import { NO_MEMBERS } from '#shared/membership/member-list.ts';
import type { ClusterMembers, MembersChange } from '#shared/membership/member-list.ts';
import { isLastChange, isSettling, progressOf } from './progress.ts';
import type { Progress, View } from './progress.ts';
import type { Holding } from '../diagnosis/durability.ts';
import { shellText } from '../text.ts';
import { selectTrusted } from '../latest-configuration.ts';

export type { RequestedChange } from '#shared/reconfiguration/plan.ts';

export interface AcceptorsOptions {
  /** Addresses of acceptors, which need not be members. The other acceptors are discovered through them. */
  readonly addresses: readonly string[];
  /**
   * The subset of `addresses` that was guessed instead of given by the user. Answers from these are used only as far as
   * `believed` allows. Default: none.
   */
  readonly guessed?: readonly string[] | undefined;
  /** The TLS files of an operator. */
  readonly tls?: TlsFiles | undefined;
  /** The timeout of a request that only queries an acceptor. Milliseconds. */
  readonly timeoutMs: number;
  /** Aborting it ends all calls and waits with CANCELLED. */
  readonly signal?: AbortSignal | undefined;
}

export interface Plan {
  readonly present: Configuration;
  readonly successor: Configuration;
  /** The acceptors that did not answer: members of `present` (`silentNow`) and of `successor` (`silentThen`). */
  readonly silentNow: readonly number[];
  readonly silentThen: readonly number[];
  /** The members of `successor` that lack the disk space for its new journal. */
  readonly fullThen: readonly number[];
  /** True if no learner is connected to the acceptor that made the plan. */
  readonly noLearner: boolean;
  /**
   * Current members that answer but cannot vote, for example because no proposer reaches them. Set by `examinePlan`.
   */
  readonly cutOff?: readonly number[];
  /** True if no value could be learned after the change; see `endsLearning`. Set by `examinePlan`. */
  readonly isUnlearned?: boolean;
  /**
   * How many learners there are, and how many of them have all values that the acceptors have trimmed. Set by
   * `examinePlan`.
   */
  readonly holding?: Holding | undefined;
  readonly unreached?: readonly Unreached[];
  /**
   * The proposers and learners for which it is unknown whether they reach the new acceptors, each as a text with the
   * reason.
   */
  readonly unchecked?: readonly string[];
}

/** Reports that a proposer or learner cannot reach a new acceptor. */
export interface Unreached {
  readonly acceptor: number;
  /** The member that cannot reach the acceptor, such as `proposer 1`. */
  readonly by: string;
  readonly why: string;
}

interface Answer {
  readonly address: string;
  readonly history: readonly Configuration[];
  readonly standing: Standing;
  readonly others: readonly Standing[];
  readonly proposed: Configuration | undefined;
  readonly members: ClusterMembers;
}

/** A `View`, together with the list of members and the address that each answer came from. */
export interface Seen extends View {
  /** The newest list of members that any acceptor reported. */
  readonly members: ClusterMembers;
  readonly answers: readonly Pick<Answer, 'address' | 'standing'>[];
  /** True if every acceptor that reported a configuration did so from a guessed address. */
  readonly isGuessed: boolean;
}

export type OnProgress = (progress: Progress, view: View) => void;

/**
 * If the request for a change takes longer than this, it is probably waiting for an acceptor, and `onSlow` is called.
 */
const SLOW_MS = 3 * DEFAULT_TIMING.tickMs;

export class Acceptors {
  readonly #options: AcceptorsOptions;

  constructor(options: AcceptorsOptions) {
    this.#options = options;
  }

  /**
   * Plans a change, has it chosen, and waits until it is done, without asking for confirmation. Resolves with the new
   * configuration, even if an earlier call started the change.
   */
  async apply(wanted: RequestedChange, onProgress?: OnProgress): Promise<Configuration> {
    const plan = await this.plan(wanted);
    const chosen = 'successor' in plan ? await this.change(plan, onProgress) : plan;
    await this.done(chosen, onProgress);
    return chosen;
  }

  /**
   * Asks the acceptors for their current state. Rejects if no acceptor that knows a configuration answers.
   *
   * The addresses stored in the configuration are tried only if no member answers at the given ones. If the cluster's
   * data was moved or copied, the stored addresses may belong to another cluster.
   */
  async look(): Promise<Seen> {
    const { addresses, guessed } = this.#options;
    const answers = await this.#getAll(addresses);
    const seen = mergeAnswers(answers, guessed);
    if (membersIn(seen).length > 0) return seen;
    const named = addressesIn(seen.present).filter((address) => !addresses.includes(address));
    return mergeAnswers([...answers, ...(await this.#getAll(named).catch(() => []))], guessed);
  }

  /**
   * Returns the plan for a requested change, without changing anything. If the cluster's latest change already is the
   * requested one, returns the current configuration instead.
   */
  async plan(wanted: RequestedChange): Promise<Plan | Configuration> {
    const { replace = [], add = [], remove = [], quorum = '' } = wanted;
    const request = { replace: replace.map(onWire), add: add.map(onWire), remove: [...remove], quorum };
    const { timeoutMs } = this.#options;
    try {
      const answer = await this.#askMember(Service.plan, { header: clientHeader(), ...request }, timeoutMs);
      return { ...answer, present: readConfiguration(answer.present), successor: readConfiguration(answer.successor) };
    } catch (error) {
      const isMoot = error instanceof SynodError && ['ALREADY_EXISTS', 'NOT_FOUND'].includes(error.code);
      const seen = isMoot ? await this.look() : undefined;
      if (seen !== undefined && isLastChange(seen, wanted)) return seen.present;
      throw error instanceof ClientError ? error.withOutcome('none') : error;
    }
  }

  /**
   * Asks the acceptors to choose the planned configuration. `onWaiting` is called while the previous change has not
   * progressed far enough to allow another. `onSlow` is called once if the acceptors are slow to answer.
   */
  async change(
    { successor }: Pick<Plan, 'successor'>,
    onWaiting?: OnProgress,
    onSlow?: () => void,
  ): Promise<Configuration> {
    for (let seen = await this.look(); seen.present.id === successor.previous && isSettling(seen);) {
      onWaiting?.(progressOf(seen), seen);
      await this.#pause();
      seen = await this.look();
    }
    const request = { header: clientHeader(), successor: writeConfiguration(successor), ifReached: false };
    const timer = setTimeout(() => onSlow?.(), SLOW_MS);
    try {
      // Allow a long timeout: the new members first write the initial segments of their journals, and several ballots
      // may be needed.
      return readConfiguration((await this.#askMember(Service.change, request, 1.5 * DEFAULT_TIMING.idleMs)).chosen);
    } finally {
      clearTimeout(timer);
    }
  }

  /**
   * Asks the acceptors to choose a new list of members with this change (R18). When learners are removed, `needed` says
   * how many of the remaining ones must have each value.
   */
  changeMembers(
    { add = [], remove = [], place = [], leaderZone }: Omit<MembersChange, 'drop'>,
    needed: Needed = Needed.NEEDED_UNSPECIFIED,
  ): Promise<ChangeMembersResponse> {
    const request = {
      header: clientHeader(),
      add: add.map(writeListedMember),
      remove: remove.map(writeMemberName),
      place: place.map(writePlacement),
      leaderZone,
      needed,
    };
    return this.#askMember(Service.changeMembers, request, DEFAULT_TIMING.idleMs);
  }

  /**
   * Waits without a time limit until a change is done, meaning that no disk of an earlier configuration is needed.
   * Rejects if no acceptor answers for `timeoutMs`.
   */
  async done(chosen: Configuration, onProgress?: OnProgress): Promise<void> {
    let answeredAt = performance.now();
    for (;;) {
      const seen = await this.#lookAfter(chosen).catch((error: unknown) => {
        if (performance.now() - answeredAt > this.#options.timeoutMs) throw error;
        return undefined;
      });
      if (seen !== undefined) {
        answeredAt = performance.now();
        const progress = progressOf(seen, chosen);
        onProgress?.(progress, seen);
        if (progress.stage === 'done') return;
      }
      await this.#pause();
    }
  }

  /**
   * Like `look`, but also tries the addresses in `chosen`. The acceptors at the given addresses may have been removed
   * by this change, and be stopped or unreachable.
   */
  async #lookAfter(chosen: Configuration): Promise<Seen> {
    const { addresses, guessed = [] } = this.#options;
    const named = addressesIn(chosen);
    const unnamed = guessed.filter((address) => !named.includes(address));
    const seen = await this.look().catch(() => undefined);
    if (seen !== undefined && !seen.isGuessed && seen.present.number >= chosen.number) return seen;
    const again = mergeAnswers(await this.#getAll([...new Set([...addresses, ...named])]), unnamed);
    if (!again.isGuessed) return again;
    throw new SynodError('UNAVAILABLE', `no member of configuration ${chosen.number} answers`);
  }

  /**
   * Sends a request to one member after another, until one succeeds or returns a permanent error. The request must be
   * safe to repeat.
   */
  async #askMember<Req, Res>(method: Method<Req, Res>, request: Req, timeoutMs: number): Promise<Res> {
    let last: ClientError | undefined;
    for (const address of this.#membersToAsk(await this.look())) {
      try {
        return await this.#call(address, method, request, { timeoutMs });
      } catch (error) {
        if (!(error instanceof ClientError)) throw error;
        last = last?.outcome === 'unknown' ? error.withOutcome('unknown') : error;
        if (!isTransient(error) || this.#options.signal?.aborted === true) break;
      }
    }
    throw last as ClientError;
  }

  /**
   * Returns the addresses of the members to send a request to, and throws UNAVAILABLE if there is none. Addresses
   * listed in the configuration come first, because any process could pose as a member at another address.
   */
  #membersToAsk(seen: Seen): string[] {
    const isNamed = (at: string): number => Number(seen.present.members.some(({ address }) => address === at));
    const addresses = membersIn(seen)
      .map(({ address }) => address)
      .sort((a, b) => isNamed(b) - isNamed(a));
    const hasSecret = (at: string): boolean => this.#options.tls === undefined && secretFor(at) !== undefined;
    const { number, members: named } = seen.present;
    // If the secret is known for some addresses, ask only those. If it is known for none, ask anyway, because the
    // member's refusal explains how to obtain it.
    const isOperator = [...this.#options.addresses, ...named.map(({ address }) => address)].some(hasSecret);
    const allowed = isOperator ? addresses.filter(hasSecret) : addresses;
    if (allowed.length > 0) return allowed;
    const endpoints = named.map(({ address }) => `acceptor=${address}`).join(',');
    throw new SynodError(
      'UNAVAILABLE',
      addresses.length === 0
        ? `no member of configuration ${number} answers: ${endpoints}`
        : `no member of configuration ${number} answers at the given addresses, and the secret is sent to no others. If these are your acceptors, give --endpoints ${shellText(endpoints)}`,
    );
  }

  /**
   * Queries all addresses in parallel and returns the answers that arrive in time. If none answers, rejects with one of
   * the errors.
   */
  async #getAll(addresses: readonly string[]): Promise<Answer[]> {
    const late = new AbortController();
    let timer: NodeJS.Timeout | undefined;
    let [hasMember, hasNamed] = [false, false];
    const results = await Promise.allSettled(
      addresses.map(async (address) => {
        const answer = await this.#get(address, late.signal);
        // Track these two separately. An answer from a guessed address could come from any process, yet once the
        // original acceptors are removed, all members are at guessed addresses.
        hasMember ||= answer.standing.isMember;
        hasNamed ||= this.#options.guessed?.includes(address) !== true;
        // Once a member and an explicitly given address have answered, wait only briefly for the rest. The delay
        // exceeds the one second that an acceptor itself waits for its peers before it answers.
        if (hasMember && hasNamed) timer ??= setTimeout(() => late.abort(), 1.5 * DEFAULT_TIMING.tickMs);
        return answer;
      }),
    );
    clearTimeout(timer);
    const answers = results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []));
    if (answers.length > 0) return answers;
    const errors = results.flatMap((result) => (result.status === 'rejected' ? [result.reason as Error] : []));
    // Prefer an error that an acceptor returned to a connection failure, because it is more informative.
    const error = errors.find((each) => !(each instanceof ClientError && each.unreachable)) ?? errors[0];
    if (error === undefined) throw new SynodError('INVALID_ARGUMENT', 'no acceptor is named');
    if (!(error instanceof ClientError)) throw error;
    throw error.withOutcome('none');
  }

  async #get(address: string, signal: AbortSignal): Promise<Answer> {
    const { timeoutMs } = this.#options;
    const got = await this.#call(address, Service.get, { header: clientHeader() }, { timeoutMs, signal });
    return {
      address,
      history: readHistory(got.history),
      standing: readStanding(got.standing),
      others: got.others.map(readStanding),
      proposed: got.proposed === undefined ? undefined : readConfiguration(got.proposed),
      members: got.members === undefined ? NO_MEMBERS : readMembers(got.members),
    };
  }

  /**
   * Makes one call over a fresh connection. A reused connection could still be in its reconnect backoff although the
   * acceptor is up again.
   */
  async #call<Req, Res>(
    address: string,
    method: Method<Req, Res>,
    request: Req,
    call: { readonly timeoutMs: number; readonly signal?: AbortSignal },
  ): Promise<Res> {
    const connection = connect(address, {
      fromStatus: errorReader(address, 'acceptor'),
      secured: securedBy(this.#options.tls, 'acceptor'),
    });
    const signal = AbortSignal.any([call.signal ?? [], this.#options.signal ?? []].flat());
    try {
      return await connection.unary(method, request, { timeoutMs: call.timeoutMs, signal });
    } finally {
      connection.close();
    }
  }

  async #pause(): Promise<void> {
    // This is the polling interval for the progress of a change.
    await sleep(DEFAULT_TIMING.roundMs / 2);
    if (this.#options.signal?.aborted === true) throw new SynodError('CANCELLED', 'the wait was given up');
  }
}

function onWire({ acceptor, address = '' }: Newcomer): { acceptor: number; address: string } {
  return { acceptor, address };
}

function addressesIn({ members }: Configuration): string[] {
  return members.map(({ address }) => address);
}

function membersIn({ answers, present }: Seen): Seen['answers'][number][] {
  return answers.filter(({ standing }) => standing.number === present.number && positionIn(present, standing) >= 0);
}

function mergeAnswers(given: readonly Answer[], guessed: readonly string[] = []): Seen {
  const knowing = given.filter(({ history }) => history.length > 0);
  const answers = selectTrusted(knowing, ({ address, history }) => ({
    address,
    isGuessed: guessed.includes(address),
    names: history.slice(-1).flatMap(addressesIn),
  }));
  const [best] = [...answers].sort(
    (a, b) => b.standing.number - a.standing.number || b.history.length - a.history.length,
  );
  const present = best?.history.at(-1);
  if (best === undefined || present === undefined)
    throw new SynodError(
      'UNAVAILABLE',
      `no acceptor that answers knows a configuration: ${given.map(({ standing }) => standing.trouble).join('; ')}`,
    );
  const trusted = given.filter((each) => answers.includes(each) || !guessed.includes(each.address));
  const all = [...trusted.flatMap(({ others }) => others), ...trusted.map(({ standing }) => standing)];
  return {
    history: best.history,
    members: [best, ...answers].map(({ members }) => members).reduce((a, b) => (b.number > a.number ? b : a)),
    present,
    standings: [...new Map(all.map((standing) => [standing.disk, standing])).values()],
    proposed: answers.find(({ proposed }) => proposed?.previous === present.id)?.proposed,
    answers: given,
    isGuessed: answers.every(({ address }) => guessed.includes(address)),
  };
}
