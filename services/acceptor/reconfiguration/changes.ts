/**
 * Has a successor of the present configuration (R17) or of the list of members (R18) chosen: for an operator, to finish what another
 * acceptor began, or to replace a member whose disk is lost. It is the proposer of `shared/membership/successor.ts`.
 */
import { messageOf, SynodError } from '../../../shared/base/errors.ts';
import { ballotIn, CLASSIC, sameBallot } from '../../../shared/paxos/ballot.ts';
import type { Ballot } from '../../../shared/paxos/ballot.ts';
import {
  hasBothQuorums,
  isNamed,
  isSameChange,
  positionIn,
  quorumOf,
  successorOf,
} from '../../../shared/membership/configuration.ts';
import type { Configuration, ConfigurationMember } from '../../../shared/membership/configuration.ts';
import { changeText } from '../../../shared/membership/differences.ts';
import { hasSameContents } from '../../../shared/membership/member-list.ts';
import type { ClusterMembers } from '../../../shared/membership/member-list.ts';
import { WAY_OUT } from '../../../shared/membership/refusals.ts';
import { highestVote, isConfiguration } from '../../../shared/membership/successor.ts';
import type { Register, Successor } from '../../../shared/membership/successor.ts';
import type { Clock, Random } from '../../../shared/base/clock.ts';
import type { Log } from '../../../shared/base/log.ts';
import type { Contacts, Own } from '../../../shared/reconfiguration/contacts.ts';
import { gather, setOf } from '../../../shared/reconfiguration/peer.ts';
import { sleep } from '../../../shared/base/retry.ts';
import { plan } from '../../../shared/reconfiguration/plan.ts';
import type { RequestedChange } from '../../../shared/reconfiguration/plan.ts';

export interface ChangesOptions {
  /** 16 hex digits that are new at each start (R2). */
  readonly incarnation: string;
  /** `replace.after`, milliseconds; undefined: never. */
  readonly replaceAfterMs: number | undefined;
}

export interface Succession {
  readonly present: Configuration;
  readonly planned: Configuration;
}

export interface ReachPorts {
  /** For people: the proposers and learners that do not reach a newcomer, or would lose their quorum. Never rejects. Default: none. */
  readonly unreached?: (change: Succession) => Promise<readonly string[]>;
}

export interface ChangesPorts extends ReachPorts {
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  /** Milliseconds since 1970. */
  readonly wallNow: () => number;
}

/** Ballots that one request tries, and the longest wait between them while there is no rival. */
const TRIES = 3;
const RETRY_MS = 200;
/** Acceptors act by themselves this long after one another, in the order of their ids, and no more often. Milliseconds. */
const TURN_MS = 2_000;
/** A standby that has not answered for this long is not there any more. Milliseconds. */
const FRESH_MS = 3_000;

type Granted = Register & { readonly position: number };

/** What a decree follows. */
interface Basis {
  readonly present: Configuration;
  readonly memberList: number;
}

export class Changes {
  readonly #own: Own;
  readonly #contacts: Contacts;
  readonly #options: ChangesOptions;
  readonly #ports: ChangesPorts;
  /** The next ballot is in the round after this one. It only rises (R2). */
  #round = 0;
  /**
   * The longest wait between ballots. It doubles with each request that is lost to a rival, because on a slow
   * network two acceptors would otherwise interrupt each other for ever.
   */
  #retryMs = RETRY_MS;
  /** The last of its ballots that met a higher one. */
  #outbid: Ballot | undefined;
  #isBusy = false;
  /** True from the plan of an automatic replacement to its end. It keeps the next one from starting, but not an operator's change. */
  #isReplacing = false;
  /** Since when something is there for this acceptor to do by itself. */
  #dueSince: number | undefined;
  /** Why it could not be done the last time. */
  #failure = '';

  constructor(own: Own, contacts: Contacts, options: ChangesOptions, ports: ChangesPorts) {
    this.#own = own;
    this.#contacts = contacts;
    this.#options = options;
    this.#ports = ports;
  }

  /** The configuration that would follow, and the one that it follows. */
  async plan(wish: RequestedChange): Promise<{ present: Configuration; successor: Configuration }> {
    const present = this.#present();
    return { present, successor: await plan(present, wish, this.#own.listed, this.#contacts, this.#own.history) };
  }

  /**
   * Resolves with the configuration once it is chosen, also if it was before. Rejects with ABORTED if another one is. After an error with
   * an unknown outcome, the acceptors may still choose it by themselves. With `ifReached`, it rejects with FAILED_PRECONDITION if a proposer
   * or learner objects; that is for automatic changes.
   */
  async change(planned: Configuration, by: string, ifReached = false): Promise<Configuration> {
    const objection = ifReached ? await this.#objectionTo(planned) : undefined;
    if (objection !== undefined) {
      // Members that are down or have lost their disks are not heard either, and an open network would not help.
      await this.#reserve(planned, () => false, { probeOnly: true });
      throw objection;
    }
    const chosen = this.#chosenAfter(planned.previous) ?? (await this.#propose(planned, by));
    if (isSameChange(chosen, planned)) return chosen;
    throw new SynodError(
      'ABORTED',
      `another change came first: configuration ${chosen.number} (${changeText(this.#own.history, chosen)}, by ${chosen.by}). See whether yours is still needed`,
    );
  }

  /** Resolves with a chosen list that `update` leaves as it is. If another change comes first, `update` is applied to the result of that. */
  async changeMembers(update: (list: ClusterMembers) => ClusterMembers): Promise<ClusterMembers> {
    for (;;) {
      const [basis, { list }] = [this.#basis(), this.#own.members];
      const wanted = { ...update(list), number: list.number + 1, configuration: basis.present.number };
      // This acceptor may have missed a list that undoes the change, so only a quorum can say that nothing is left to do.
      const isSame = list.number > 0 && hasSameContents(wanted, list);
      const chosen = await this.#decide(basis, isSame ? undefined : wanted);
      if (chosen === 'nothing') return list;
      if (chosen === wanted) return wanted;
    }
  }

  /**
   * Call it every second while this acceptor is a complete member. `voted`: a successor that it has voted for. If that may be
   * chosen, nobody should have to wait for the next change to find out.
   */
  tick(voted: Successor | undefined): void {
    if (this.#isBusy || this.#isReplacing) return;
    const present = this.#present();
    const lost = this.#lost(present);
    const now = this.#ports.clock.now();
    if (voted === undefined && lost.length === 0) {
      this.#dueSince = undefined;
      this.#failure = '';
      return;
    }
    this.#dueSince ??= now;
    if (now - this.#dueSince < (positionIn(present, this.#own) + 1) * TURN_MS) return;
    this.#dueSince = undefined;
    const work = voted === undefined ? this.#replace(lost) : this.#alone(() => this.#decide(this.#basis(), voted));
    work.catch((error: unknown) => {
      if (this.#failure === messageOf(error)) return;
      this.#failure = messageOf(error);
      this.#ports.log.warn({ error: this.#failure }, 'the configuration cannot be changed now; it is tried again');
    });
  }

  /**
   * The members in whose place an acceptor with a new disk has waited for `replace.after`. A disk that was replaced does not count: its
   * process may only be heard over an old connection, while its successor is healthy.
   */
  #lost({ number, members }: Configuration): ConfigurationMember[] {
    const { replaceAfterMs = Infinity } = this.#options;
    const now = this.#ports.clock.now();
    return members.filter((member) => {
      const { standing, since = now, at = now } = this.#contacts.lastContact(member) ?? {};
      const isStandby = standing?.number === number && !standing.isMember && !isNamed(standing.disk, this.#own.history);
      return isStandby && now - at < FRESH_MS && at - since >= replaceAfterMs;
    });
  }

  async #replace(lost: readonly ConfigurationMember[]): Promise<Configuration> {
    this.#isReplacing = true;
    try {
      return await this.change(await this.#replacementOf(lost), `acceptor ${this.#own.acceptor} (replace.after)`);
    } finally {
      this.#isReplacing = false;
    }
  }

  /** Plans to replace all these members, or else one of them: a standby that is not reached must not keep the others waiting. */
  async #replacementOf(lost: readonly ConfigurationMember[]): Promise<Configuration> {
    const { successor } = await this.plan({ replace: lost.map(({ acceptor }) => ({ acceptor })) });
    const objection = await this.#objectionTo(successor);
    if (objection === undefined) return successor;
    for (const member of lost.length > 1 ? lost : []) {
      const single = await this.#replacementOf([member]).catch(() => undefined);
      if (single !== undefined) return single;
    }
    throw objection;
  }

  #present(): Configuration {
    const present = this.#own.history.at(-1);
    if (present !== undefined) return present;
    throw new SynodError('UNAVAILABLE', 'this acceptor knows no configuration yet: the cluster has not formed');
  }

  #basis(): Basis {
    return { present: this.#present(), memberList: this.#own.members.chosen.number };
  }

  /** This may take seconds, again and again. So it is not done `#alone`, where it would keep an operator's change out. */
  async #objectionTo(planned: Configuration): Promise<SynodError | undefined> {
    const present = this.#present();
    if (planned.previous !== present.id) return undefined;
    const [first, ...others] = (await this.#ports.unreached?.({ present, planned })) ?? [];
    if (first === undefined) return undefined;
    return new SynodError(
      'FAILED_PRECONDITION',
      `${first}${others.length === 0 ? '' : ` (one of ${others.length + 1} objections)`}. Open the network, or make the change (${changeText([present], planned)}) with synodctl and --force`,
    );
  }

  #chosenAfter(id: string): Configuration | undefined {
    return this.#own.history.find(({ previous }) => previous === id);
  }

  async #propose(planned: Configuration, by: string): Promise<Configuration> {
    const present = this.#present();
    if (planned.previous !== present.id)
      throw new SynodError(
        'FAILED_PRECONDITION',
        `the plan follows configuration ${planned.previous}, and this acceptor is in ${present.id}: plan again`,
      );
    const atMs = Math.floor(this.#ports.wallNow());
    const isNew = (member: ConfigurationMember): boolean =>
      present.members[positionIn(present, member)]?.address !== member.address;
    return this.#alone(async () => {
      // A new list of members may win the decree, and the next one is then about the same configuration.
      for (;;) {
        const memberList = this.#own.members.chosen.number;
        const wanted = successorOf(present, { ...planned, by, atMs, memberList });
        await this.#reserve(wanted, isNew);
        await this.#decide({ present, memberList }, wanted, wanted);
        const chosen = this.#chosenAfter(present.id);
        if (chosen !== undefined) return chosen;
      }
    });
  }

  async #alone<T>(work: () => Promise<T>): Promise<T> {
    if (this.#isBusy) throw new SynodError('UNAVAILABLE', 'this acceptor is working on another change: try again');
    this.#isBusy = true;
    try {
      return await work();
    } finally {
      this.#isBusy = false;
    }
  }

  /**
   * Has the members of a successor make their journals. Rejects unless both of its quorums run, on the disks that it names: once it is
   * chosen, there is no way back. `isNeeded`: members that must be among them. `probeOnly`: no journals are made.
   */
  async #reserve(
    successor: Configuration,
    isNeeded: (member: ConfigurationMember) => boolean,
    { probeOnly = false } = {},
  ): Promise<void> {
    const isMember = (member: ConfigurationMember): boolean => probeOnly && positionIn(this.#present(), member) >= 0;
    const reserve = async (member: ConfigurationMember, position: number): Promise<number> => {
      // The first call is short, so that a host that is gone does not cost the time of the second.
      for (const reserves of probeOnly ? [false] : [false, true]) {
        // Members would make their journals for the configuration after that one.
        if (this.#chosenAfter(successor.previous) !== undefined) break;
        const { disk } = await this.#contacts.exchange(member, reserves);
        if (disk !== member.disk)
          throw new SynodError(
            'FAILED_PRECONDITION',
            `it has disk ${disk}, not ${member.disk}${isMember(member) ? ': replace it first' : ''}`,
          );
      }
      return position;
    };
    const { members } = successor;
    const { answers, failures } = await gather(members.map((member, at) => [member.acceptor, reserve(member, at)]));
    const quorum = quorumOf(successor);
    const isThere = members.every((member, position) => answers.includes(position) || !isNeeded(member));
    if (isThere && hasBothQuorums(quorum, setOf(answers))) return;
    throw new SynodError(
      'FAILED_PRECONDITION',
      `configuration ${successor.number} (${changeText(this.#own.history, successor)}) needs its new members and a quorum (${quorum.name}), and these are not ready: ${failures.join('; ')}`,
    );
  }

  /** Basic Paxos. Resolves once this acceptor knows what is chosen; without `wanted`, that may be nothing. `reserved`: a successor whose members have just answered. */
  async #decide(
    basis: Basis,
    wanted: Successor | undefined,
    reserved?: Configuration,
  ): Promise<Successor | 'nothing' | 'overtaken'> {
    const { present, memberList } = basis;
    const { clock, random } = this.#ports;
    let isSent = false;
    for (let tries = 1; ; tries++) {
      const owner = { proposer: this.#own.acceptor, incarnation: this.#options.incarnation };
      const ballot = ballotIn(++this.#round, owner, CLASSIC);
      try {
        const successor = await this.#pick(basis, ballot, wanted, reserved);
        if (successor === undefined) return 'nothing';
        isSent ||= wanted !== undefined && isSameSuccessor(successor, wanted);
        await this.#ask(basis, ballot, successor);
        this.#retryMs = RETRY_MS;
        this.#announce(present, successor);
        return successor;
      } catch (error) {
        // Acceptors refuse if they know the successor.
        await this.#contacts.ask(present.members);
        if (this.#present().id !== present.id || this.#own.members.chosen.number > memberList) {
          this.#retryMs = RETRY_MS;
          return 'overtaken';
        }
        if (tries === TRIES) {
          if (this.#outbid === ballot) this.#retryMs = Math.min(TURN_MS, 2 * this.#retryMs);
          throw notChosen(error, isSent);
        }
        await sleep(clock, random.next() * this.#retryMs);
      }
    }
  }

  /** Phase 1. While nobody knows that a successor is chosen, the present configuration goes on: that is better than one that cannot work. */
  async #pick(
    basis: Basis,
    ballot: Ballot,
    wanted: Successor | undefined,
    reserved?: Configuration,
  ): Promise<Successor | undefined> {
    const { present } = basis;
    const found = highestVote(await this.#ask(basis, ballot)) ?? wanted;
    if (found === undefined || !isConfiguration(found)) return found;
    try {
      if (found.id !== reserved?.id) await this.#reserve(found, () => false);
      return found;
    } catch (error) {
      // R8 holds for any phase-1 quorum. If one has no vote, nothing is chosen.
      const free = (await this.#ask(basis, ballot, undefined, true)).filter(({ vote }) => vote === undefined);
      const isFree = quorumOf(present).isPhase1(setOf(free.map(({ position }) => position)));
      if (!isFree) throw inTheWay(present, found, error);
      if (reserved === undefined && wanted !== undefined && isConfiguration(wanted)) throw error;
      return wanted;
    }
  }

  /** One phase. Phase 1 needs both quorums, too: without them nobody could inherit. */
  async #ask(
    { present, memberList }: Basis,
    ballot: Ballot,
    successor?: Successor,
    waitsForAll = false,
  ): Promise<readonly Granted[]> {
    const decree = { configuration: present.id, memberList };
    const quorum = quorumOf(present);
    const isEnough = (granted: readonly Granted[]): boolean => {
      const positions = setOf(granted.map(({ position }) => position));
      return successor === undefined ? hasBothQuorums(quorum, positions) : quorum.isPhase2(positions);
    };
    const ask = async (member: ConfigurationMember, position: number): Promise<Granted> => {
      const { disk, promised, vote } = await this.#own.peerOf(member).ballot(decree, ballot, successor);
      if (disk !== member.disk) throw new SynodError('FAILED_PRECONDITION', `it has disk ${disk}, not ${member.disk}`);
      this.#round = Math.max(this.#round, promised.round);
      if (sameBallot(promised, ballot)) return { promised, vote, position };
      this.#outbid = ballot;
      throw new SynodError('ABORTED', 'it has promised another ballot');
    };
    const calls = present.members.map((member, position) => [member.acceptor, ask(member, position)] as const);
    const { answers, failures } = await gather(calls, waitsForAll ? undefined : isEnough);
    if (isEnough(answers)) return answers;
    throw new SynodError(
      'UNAVAILABLE',
      `too few acceptors of configuration ${present.number} agree to a change (${quorum.name}): ${failures.join('; ')}`,
    );
  }

  #announce(present: Configuration, successor: Successor): void {
    // An acceptor that is stopping takes no note of what is chosen, and its callers would propose again without end.
    this.#own.requireRunning();
    if (isConfiguration(successor)) this.#own.learn([present, successor]);
    else this.#own.learnMembers(successor);
    void this.#contacts.askAll();
  }
}

function isSameSuccessor(a: Successor, b: Successor): boolean {
  if (isConfiguration(a)) return isConfiguration(b) && isSameChange(a, b);
  return !isConfiguration(b) && hasSameContents(a, b);
}

function inTheWay(present: Configuration, found: Configuration, cause: unknown): SynodError {
  return new SynodError(
    'FAILED_PRECONDITION',
    `configuration ${found.number} (${changeText([present], found)}) may be chosen, so no other change can be made, and the cluster goes on as it is. ` +
      `Acceptors that it names do not run: ${messageOf(cause)}. ${WAY_OUT}`,
  );
}

function notChosen(cause: unknown, isSent: boolean): SynodError {
  const code = cause instanceof SynodError ? cause.code : 'UNAVAILABLE';
  const then = isSent ? '. If some have voted for it, they finish the change by themselves as soon as they can' : '';
  return new SynodError(code, `${messageOf(cause)}${then}`, isSent ? 'unknown' : 'none', cause);
}
