/**
 * The acceptors of a running cluster, for whoever changes them (R17): plan, change, and wait until it is done. The acceptors finish a change
 * by themselves, so a caller may end at any moment and call again.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { SynodError } from '../../base/errors.ts';
import { isTransient } from '../../base/retry.ts';
import { DEFAULT_TIMING } from '../../base/timing.ts';
import { errorReader } from '../../client/errors.ts';
import { clientHeader } from '../../client/client.ts';
import { ClientError } from '../../client/index.ts';
import type { TlsFiles } from '../../client/index.ts';
import { securedBy } from '../../client/tls.ts';
import type { Newcomer, Wish } from '../../reconfiguration/plan.ts';
import { positionIn } from '../../membership/configuration.ts';
import type { Configuration } from '../../membership/configuration.ts';
import { connect } from '../../rpc/connection.ts';
import type { Method } from '../../rpc/methods.ts';
import { secretFor } from '../../rpc/keyring.ts';
import { readConfiguration, readHistory, writeConfiguration } from '../../wire/codec/configuration.ts';
import { readMembers, writeListedMember, writeMemberName, writePlacement } from '../../wire/codec/members.ts';
import { readStanding } from '../../wire/codec/succession.ts';
import type { Standing } from '../../wire/codec/succession.ts';
import { ConfigurationServiceService as Service } from '../../wire/gen/synod/v1/configuration_service.ts';
import type { ChangeMembersResponse } from '../../wire/gen/synod/v1/configuration_service.ts';
import { Needed } from '../../wire/gen/synod/v1/members.ts';
import { NO_MEMBERS } from '../../membership/member-list.ts';
import type { ClusterMembers, MembersChange } from '../../membership/member-list.ts';
import { isLastChange, isSettling, progressOf } from './progress.ts';
import type { Progress, View } from './progress.ts';
import type { Holding } from '../diagnosis/durability.ts';
import { shellText } from '../text.ts';
import { believed } from '../later.ts';

export type { Wish } from '../../reconfiguration/plan.ts';

export interface AcceptorsOptions {
  /** Where acceptors are, members or not. The others are found through them. */
  readonly addresses: readonly string[];
  /** Those of them that nobody named. What is said there counts only as `believed` allows. Default: none. */
  readonly guessed?: readonly string[] | undefined;
  /** The files of an operator. */
  readonly tls?: TlsFiles | undefined;
  /** How long an acceptor may take to answer a question. Milliseconds. */
  readonly timeoutMs: number;
  /** Ends all calls and waits, with CANCELLED. */
  readonly signal?: AbortSignal | undefined;
}

export interface Plan {
  readonly present: Configuration;
  readonly successor: Configuration;
  /** The members of each that did not answer. */
  readonly silentNow: readonly number[];
  readonly silentThen: readonly number[];
  /** The members of the successor that have no space for its journal. */
  readonly fullThen: readonly number[];
  /** None is connected to the acceptor that made the plan. */
  readonly noLearner: boolean;
  /** From `examined`: present members that answer and cannot vote, because no proposer reaches them for example. */
  readonly cutOff?: readonly number[];
  /** From `examined`: see `endsLearning`. */
  readonly isUnlearned?: boolean;
  /** From `examined`: how many learners there are, and how many of them hold the trimmed values. */
  readonly holding?: Holding | undefined;
  readonly unreached?: readonly Unreached[];
  /** For people: the proposers and learners that have not told whether they reach the new members, each with the reason. */
  readonly unchecked?: readonly string[];
}

/** A proposer or a learner does not reach a new member. */
export interface Unreached {
  readonly acceptor: number;
  /** `proposer 1` */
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

/** A view, and who answered where. */
export interface Seen extends View {
  /** The newest list of members that an acceptor shows. */
  readonly members: ClusterMembers;
  readonly answers: readonly Pick<Answer, 'address' | 'standing'>[];
  /** All that know a configuration answered at guessed addresses. */
  readonly isGuessed: boolean;
}

export type OnProgress = (progress: Progress, view: View) => void;

/** A change that takes longer than this waits for somebody. */
const SLOW_MS = 3 * DEFAULT_TIMING.tickMs;

export class Acceptors {
  readonly #options: AcceptorsOptions;

  constructor(options: AcceptorsOptions) {
    this.#options = options;
  }

  /** All steps in one, without a question. Resolves with the configuration once it is done, also if an earlier call began it. */
  async apply(wanted: Wish, onProgress?: OnProgress): Promise<Configuration> {
    const plan = await this.plan(wanted);
    const chosen = 'successor' in plan ? await this.change(plan, onProgress) : plan;
    await this.done(chosen, onProgress);
    return chosen;
  }

  /**
   * The addresses in a configuration are asked only if no member answers at the given ones: in a cluster that was moved or copied, they
   * may be another cluster's. Rejects if no acceptor answers that knows a configuration.
   */
  async look(): Promise<Seen> {
    const { addresses, guessed } = this.#options;
    const answers = await this.#getAll(addresses);
    const seen = mergeAnswers(answers, guessed);
    if (membersIn(seen).length > 0) return seen;
    const named = addressesIn(seen.present).filter((address) => !addresses.includes(address));
    return mergeAnswers([...answers, ...(await this.#getAll(named).catch(() => []))], guessed);
  }

  /** What would follow from a wish; nothing changes. If the last change was this one, its configuration instead. */
  async plan(wanted: Wish): Promise<Plan | Configuration> {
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

  /** Has the planned configuration chosen. `onWaiting`: the change before is not far enough yet. `onSlow`: the acceptors have not answered at once. */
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
      // For a change, the new members write the first segments of their journals, and ballots may be repeated.
      return readConfiguration((await this.#askMember(Service.change, request, 1.5 * DEFAULT_TIMING.idleMs)).chosen);
    } finally {
      clearTimeout(timer);
    }
  }

  /** Has a list of members with this change chosen (R18). `needed` says what the learners that stay must hold. */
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

  /** Waits, as long as it takes, until no earlier disk is needed any more. Rejects if no acceptor answers for `timeoutMs`. */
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

  /** The acceptors at the given addresses may have left with this change, and be stopped or cut off. */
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

  /** Asks one member after the other, until one answers or refuses for good. Each of these requests may be sent again. */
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

  /** Never none. Those at the addresses of the configuration come first: at others, anybody may pose as a member. */
  #membersToAsk(seen: Seen): string[] {
    const isNamed = (at: string): number => Number(seen.present.members.some(({ address }) => address === at));
    const addresses = membersIn(seen)
      .map(({ address }) => address)
      .sort((a, b) => isNamed(b) - isNamed(a));
    const hasSecret = (at: string): boolean => this.#options.tls === undefined && secretFor(at) !== undefined;
    const { number, members: named } = seen.present;
    // Without any secret a member is asked all the same: its refusal says how to get one.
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

  /** The answers that come in time; rejects with one of the errors if there is none. */
  async #getAll(addresses: readonly string[]): Promise<Answer[]> {
    const late = new AbortController();
    let timer: NodeJS.Timeout | undefined;
    let [hasMember, hasNamed] = [false, false];
    const results = await Promise.allSettled(
      addresses.map(async (address) => {
        const answer = await this.#get(address, late.signal);
        // Anybody may listen at a guessed address. After the first acceptors were removed, all members are at such addresses.
        hasMember ||= answer.standing.isMember;
        hasNamed ||= this.#options.guessed?.includes(address) !== true;
        // An acceptor waits a second for the others before it answers. Once one has answered, no other is waited for longer than this.
        if (hasMember && hasNamed) timer ??= setTimeout(() => late.abort(), 1.5 * DEFAULT_TIMING.tickMs);
        return answer;
      }),
    );
    clearTimeout(timer);
    const answers = results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []));
    if (answers.length > 0) return answers;
    const errors = results.flatMap((result) => (result.status === 'rejected' ? [result.reason as Error] : []));
    // A refusal says more than silence.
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

  /** Over a connection of its own: an old one may be waiting to try again at an acceptor that is back. */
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
    // How often progress is asked for.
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
  const answers = believed(knowing, ({ address, history }) => ({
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
