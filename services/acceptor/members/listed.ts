/**
 * One acceptor's view of the list of members (R18). The list decides who may connect, which learners a start waits for,
 * and whose stored copies allow trimming.
 */
import { SynodError } from '#shared/base/errors.ts';
import { applyChange, findMember, isSameMember } from '#shared/membership/member-list.ts';
import type { ClusterMembers, ListedMember, MemberName } from '#shared/membership/member-list.ts';
import { makeHolderRule } from '#shared/membership/zones.ts';
import type { Voters } from '#shared/membership/zones.ts';
import type { HolderRule } from '#shared/paxos/acceptor/holders.ts';

/** The members that `--proposers` or `--learners` names: either fixed addresses, or the current DNS result. */
export interface NamedMembers {
  readonly members: ReadonlyMap<number, string>;
  readonly isFixed: boolean;
  /** DNS has answered at least once. */
  readonly isAsked: boolean;
  /** DNS has been answering long enough that a member missing from its results can be considered gone. */
  readonly isSettled: boolean;
  readonly trouble?: string | undefined;
}

/**
 * The settings that affect the list of members. If `proposer` or `learner` is not set, any member of that role may
 * join.
 */
export interface MemberSettings {
  readonly proposer?: NamedMembers | undefined;
  readonly learner?: NamedMembers | undefined;
  /** The zone of this acceptor. */
  readonly zone?: string | undefined;
  /** The setting `trim.holders`. */
  readonly holdersMin?: number | undefined;
}

export class ListedMembers {
  /** The newest list that is known to be chosen. */
  chosen: ClusterMembers;
  readonly settings: MemberSettings;
  readonly #recorded: () => Iterable<number>;

  /** `recorded` returns the ids of the learners that are recorded in the journal. */
  constructor(chosen: ClusterMembers, settings: MemberSettings, recorded: () => Iterable<number>) {
    this.chosen = chosen;
    this.settings = settings;
    this.#recorded = recorded;
  }

  /**
   * The chosen list. Until the first one is chosen, a provisional list: the members that the settings name plus, unless
   * `--learners` is fixed, the learners in the journal, which DNS may omit for the moment.
   */
  get list(): ClusterMembers {
    if (this.chosen.number > 0) return this.chosen;
    const { proposer, learner } = this.settings;
    const learners = new Set([...(learner?.members.keys() ?? []), ...(learner?.isFixed ? [] : this.#recorded())]);
    const names = [
      ...Array.from(proposer?.members.keys() ?? [], (id) => ({ role: 'proposer', id }) as const),
      ...Array.from(learners, (id) => ({ role: 'learner', id }) as const),
    ];
    return applyChange(this.chosen, { add: names.map((name) => this.makeEntry(name)) });
  }

  /** The entry for a member that joins because of the settings. An address from DNS is left out, because it would soon be stale. */
  makeEntry({ role, id }: MemberName): ListedMember {
    const named = this.#named(role);
    const address = named?.isFixed === true ? (named.members.get(id) ?? '') : '';
    return { role, id, address, zone: '', isPinned: false };
  }

  /**
   * Returns the error for a proposer or learner that may not connect. Returns undefined if it is on the list, or if
   * this acceptor's settings will add it.
   */
  findRefusal(name: MemberName, list = this.list): SynodError | undefined {
    if (findMember(list, name) !== undefined) return undefined;
    const { role, id } = name;
    const named = this.#named(role);
    const isNamed = named?.members.has(id) ?? true;
    // With DNS discovery, ignore `list.removed`: scaling up on Kubernetes reuses the ids of removed pods.
    if (named?.isFixed === false) {
      const why = named.trouble ?? `if this lasts, check --id and --${role}s`;
      const text = `${role} ${id} is not on the list of members, and DNS has not named it to this acceptor yet: ${why}`;
      return isNamed ? undefined : new SynodError('UNAVAILABLE', text);
    }
    if (list.removed.some((removed) => isSameMember(removed, name)))
      return new SynodError(
        'FAILED_PRECONDITION',
        `${role} ${id} was removed from the cluster. Stop it; to use its host again, run synodctl host add`,
      );
    const text = `${role} ${id} is not on the list of members. Check its --id, or add its host with synodctl host add`;
    return isNamed ? undefined : new SynodError('FAILED_PRECONDITION', text);
  }

  /**
   * Whether a member that the settings added to the list is no longer named by them. A learner is never withdrawn
   * through DNS, because DNS also omits a learner whose node is merely down.
   */
  isWithdrawn({ role, id, isPinned }: ListedMember): boolean {
    const named = this.#named(role);
    if (named === undefined || isPinned || named.members.has(id)) return false;
    return role === 'learner' ? named.isFixed : named.isSettled;
  }

  /**
   * R5: whether a starting acceptor must wait for this learner. Removing the learner from the settings takes effect at
   * once, because no new list can be chosen while too many acceptors are waiting.
   */
  isAwaited(learner: number): boolean {
    const member = findMember(this.list, { role: 'learner', id: learner });
    return member !== undefined && !this.isWithdrawn(member);
  }

  /**
   * Returns the rule for how many learners must store a slot before it is trimmed. The default minimum is 1 only with a
   * fixed `--learners`, because DNS may show just one of three learners while the others start.
   */
  holderRule(voters: Voters | undefined, list = this.list): HolderRule {
    const { holdersMin, learner } = this.settings;
    return makeHolderRule(list, voters, holdersMin ?? (learner?.isFixed === true ? 1 : 2));
  }

  #named(role: MemberName['role']): NamedMembers | undefined {
    return role === 'acceptor' ? undefined : this.settings[role];
  }
}
