/**
 * Proposes the next configuration (R17) or the next list of members (R18), in the single-decree Paxos of
 * `shared/membership/successor.ts`. It does so on an operator's request, to finish a change that another acceptor
 * began, or to replace a member whose disk is lost.
 */
import { messageOf, SynodError } from '#shared/base/errors.ts';
import { ballotIn, CLASSIC, sameBallot } from '#shared/paxos/ballot.ts';
import type { Ballot } from '#shared/paxos/ballot.ts';
import {
  hasBothQuorums,
  isNamed,
  isSameChange,
  positionIn,
  quorumOf,
  successorOf,
} from '#shared/membership/configuration.ts';
import type { Configuration, ConfigurationMember } from '#shared/membership/configuration.ts';
import { changeText } from '#shared/membership/differences.ts';
import { hasSameContents } from '#shared/membership/member-list.ts';
import type { ClusterMembers } from '#shared/membership/member-list.ts';
import { WAY_OUT } from '#shared/membership/refusals.ts';
import { highestVote, isConfiguration } from '#shared/membership/successor.ts';
import type { Register, Successor } from '#shared/membership/successor.ts';
import type { Clock, Random } from '#shared/base/clock.ts';
import type { Log } from '#shared/base/log.ts';
import type { Contacts, Own } from '#shared/reconfiguration/contacts.ts';
import { gather, setOf } from '#shared/reconfiguration/peer.ts';
import { sleep } from '#shared/base/retry.ts';
import { plan } from '#shared/reconfiguration/plan.ts';
import type { RequestedChange } from '#shared/reconfiguration/plan.ts';

export interface ChangesOptions {
  /** 16 hex digits, new for each process start, that keep this start's ballots distinct from earlier ones (R2). */
  readonly incarnation: string;
  /** The `replace.after` setting in milliseconds; undefined turns automatic replacement off. */
  readonly replaceAfterMs: number | undefined;
}

export interface Succession {
  readonly present: Configuration;
  readonly planned: Configuration;
}

export interface ReachPorts {
  /**
   * Returns a message for each proposer or learner that cannot reach a new acceptor, or would lose its quorum through
   * the change. Never rejects. If not provided, nobody objects.
   */
  readonly unreached?: (change: Succession) => Promise<readonly string[]>;
}

export interface ChangesPorts extends ReachPorts {
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  /** Milliseconds since 1970. */
  readonly wallNow: () => number;
}

/**
 * Number of ballots that one request tries, and the initial upper bound of the random wait between them, in
 * milliseconds.
 */
const TRIES = 3;
const RETRY_MS = 200;
/**
 * Stagger between acceptors for automatic changes, in milliseconds: the nth acceptor by id waits n times this long
 * before each attempt.
 */
const TURN_MS = 2_000;
/** A standby that has not answered for this many milliseconds is considered gone. */
const FRESH_MS = 3_000;

type Granted = Register & { readonly position: number };

/** Identifies a decree by the configuration and the number of the list of members whose successor it chooses. */
interface Basis {
  readonly present: Configuration;
  readonly memberList: number;
}

export class Changes {
  readonly #own: Own;
  readonly #contacts: Contacts;
  readonly #options: ChangesOptions;
  readonly #ports: ChangesPorts;
  /** The highest round used or seen. The next ballot takes the round after it, so no ballot is reused (R2). */
  #round = 0;
  /**
   * Upper bound of the random wait between ballots. It doubles whenever a request loses to a competing proposer,
   * because on a slow network two acceptors would otherwise preempt each other for ever.
   */
  #retryMs = RETRY_MS;
  /** The most recent own ballot that was rejected because of a higher promise. */
  #outbid: Ballot | undefined;
  #isBusy = false;
  /**
   * True while an automatic replacement is being planned or carried out. It blocks further automatic changes, but not
   * an operator's.
   */
  #isReplacing = false;
  /** When this acceptor first noticed that an automatic change is needed; undefined if none is pending. */
  #dueSince: number | undefined;
  /** The error of the last automatic change, so that it is not logged repeatedly. */
  #failure = '';

  constructor(own: Own, contacts: Contacts, options: ChangesOptions, ports: ChangesPorts) {
    this.#own = own;
    this.#contacts = contacts;
    this.#options = options;
    this.#ports = ports;
  }

  /**
   * Computes the configuration that the requested change would produce, without proposing it, and returns it with the
   * current one.
   */
  async plan(request: RequestedChange): Promise<{ present: Configuration; successor: Configuration }> {
    const present = this.#present();
    return { present, successor: await plan(present, request, this.#own.listed, this.#contacts, this.#own.history) };
  }

  /**
   * Proposes `planned`, and resolves once it is chosen, or at once if it already was. Rejects with ABORTED if another
   * successor is chosen. After an error whose outcome is unknown, the acceptors may still finish the change by
   * themselves. Automatic changes set `ifReached`, which rejects with FAILED_PRECONDITION if a proposer or learner
   * objects.
   */
  async change(planned: Configuration, by: string, ifReached = false): Promise<Configuration> {
    const objection = ifReached ? await this.#objectionTo(planned) : undefined;
    if (objection !== undefined) {
      // The objection blames the network, but acceptors that are down or have lost their disks cause the same symptom.
      // Probe them first, so that the more accurate error is thrown.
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

  /**
   * Proposes `update(list)`, and resolves with the chosen list. If another change is chosen first, applies `update` to
   * its result and tries again.
   */
  async changeMembers(update: (list: ClusterMembers) => ClusterMembers): Promise<ClusterMembers> {
    for (;;) {
      const [basis, { list }] = [this.#basis(), this.#own.members];
      const wanted = { ...update(list), number: list.number + 1, configuration: basis.present.number };
      // Run phase 1 even if the update changes nothing. This acceptor may have missed a newer list that undoes the
      // change, and only a quorum can rule that out.
      const isSame = list.number > 0 && hasSameContents(wanted, list);
      const chosen = await this.#decide(basis, isSame ? undefined : wanted);
      if (chosen === 'nothing') return list;
      if (chosen === wanted) return wanted;
    }
  }

  /**
   * Starts automatic changes. Call it every second while this acceptor is a member that has all logs. `voted` is a
   * successor that it has voted for without learning the result. That decree is finished here, so that its outcome does
   * not stay open until the next change.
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
    const work =
      voted === undefined ? this.#replace(lost) : this.#exclusively(() => this.#decide(this.#basis(), voted));
    work.catch((error: unknown) => {
      if (this.#failure === messageOf(error)) return;
      this.#failure = messageOf(error);
      this.#ports.log.warn({ error: this.#failure }, 'the configuration cannot be changed now; it is tried again');
    });
  }

  /**
   * Returns the members at whose address a standby with a new disk has been answering for `replace.after`. A disk from
   * an earlier configuration does not count as new: its process may just be answering over an old connection while its
   * replacement is healthy.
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
      return await this.change(await this.#planReplacement(lost), `acceptor ${this.#own.acceptor} (replace.after)`);
    } finally {
      this.#isReplacing = false;
    }
  }

  /**
   * Plans to replace all these members. If that meets an objection, tries each one alone, so that one unreachable
   * standby does not block the others.
   */
  async #planReplacement(lost: readonly ConfigurationMember[]): Promise<Configuration> {
    const { successor } = await this.plan({ replace: lost.map(({ acceptor }) => ({ acceptor })) });
    const objection = await this.#objectionTo(successor);
    if (objection === undefined) return successor;
    for (const member of lost.length > 1 ? lost : []) {
      const single = await this.#planReplacement([member]).catch(() => undefined);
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

  /**
   * Asks the proposers and learners whether they object to the change. This can take seconds and is retried, so it runs
   * outside `#exclusively`, where it would block an operator's change.
   */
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
    return this.#exclusively(async () => {
      // Loop because the decree may choose a new list of members instead. The configuration is then unchanged, and is
      // proposed again in the next decree.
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

  async #exclusively<T>(work: () => Promise<T>): Promise<T> {
    if (this.#isBusy) throw new SynodError('UNAVAILABLE', 'this acceptor is working on another change: try again');
    this.#isBusy = true;
    try {
      return await work();
    } finally {
      this.#isBusy = false;
    }
  }

  /**
   * Asks the members of `successor` to create their journals. Rejects unless those that answer, with the expected
   * disks, form a phase-1 and a phase-2 quorum, because a chosen configuration cannot be undone. Members for which
   * `isNeeded` is true must all answer. With `probeOnly`, no journals are created.
   */
  async #reserve(
    successor: Configuration,
    isNeeded: (member: ConfigurationMember) => boolean,
    { probeOnly = false } = {},
  ): Promise<void> {
    const isMember = (member: ConfigurationMember): boolean => probeOnly && positionIn(this.#present(), member) >= 0;
    const reserve = async (member: ConfigurationMember, position: number): Promise<number> => {
      // Probe first with a short timeout, so that a dead host does not cost the long timeout of the call that creates
      // the journal.
      for (const reserves of probeOnly ? [false] : [false, true]) {
        // Stop if a successor was chosen meanwhile: the members would now create journals for the configuration after
        // that one.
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

  /**
   * Runs Basic Paxos for one decree, and returns the successor that it got chosen. Returns 'nothing' if there is no
   * `wanted` and no earlier vote, and 'overtaken' if the decree turns out to be decided already. `reserved` is a
   * configuration whose members have just passed `#reserve`.
   */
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
        // Acceptors reject ballots for a decree that they know is decided, so ask them for newer configurations and
        // lists.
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

  /**
   * Runs phase 1, and returns the successor to propose in phase 2. A configuration found in a vote is proposed only if
   * its members are ready. Until it is known to be chosen the current configuration keeps working, which is better than
   * switching to one that cannot.
   */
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
      // The members of `found` are not ready, so repeat phase 1 and wait for all acceptors. If those without a vote
      // form a phase-1 quorum, nothing has been chosen, and R8 allows any value.
      const free = (await this.#ask(basis, ballot, undefined, true)).filter(({ vote }) => vote === undefined);
      const isFree = quorumOf(present).isPhase1(setOf(free.map(({ position }) => position)));
      if (!isFree) throw blockedByVoteError(present, found, error);
      if (reserved === undefined && wanted !== undefined && isConfiguration(wanted)) throw error;
      return wanted;
    }
  }

  /**
   * Runs phase 1, or phase 2 if `successor` is given. Phase 1 waits for a phase-2 quorum as well, because the state
   * transfer after the change needs both.
   */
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
    // Throw if this acceptor is stopping. It would ignore the chosen successor, and the callers would loop for ever,
    // proposing it again.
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

function blockedByVoteError(present: Configuration, found: Configuration, cause: unknown): SynodError {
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
