/** The list of members as one acceptor goes by it: who may connect, whom a start waits for, and whose disks let it trim (R18). */
import { SynodError } from '../../../shared/base/errors.ts';
import { applyChange, findMember, isSameMember } from '../../../shared/membership/member-list.ts';
import type { ClusterMembers, ListedMember, MemberName } from '../../../shared/membership/member-list.ts';
import { makeHolderRule } from '../../../shared/membership/zones.ts';
import type { Voters } from '../../../shared/membership/zones.ts';
import type { HolderRule } from '../../../shared/paxos/acceptor/holders.ts';

/** `--proposers` or `--learners`: fixed addresses, or what DNS says now. */
export interface NamedMembers {
  readonly members: ReadonlyMap<number, string>;
  readonly isFixed: boolean;
  /** DNS has answered at least once. */
  readonly isAsked: boolean;
  /** DNS has answered for so long that whoever it does not name is gone. */
  readonly isSettled: boolean;
  readonly trouble?: string | undefined;
}

/** An acceptor without the setting for a role lets every member of that role join. */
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

  /** `recorded` gives the learners that the journal has on record. */
  constructor(chosen: ClusterMembers, settings: MemberSettings, recorded: () => Iterable<number>) {
    this.chosen = chosen;
    this.settings = settings;
    this.#recorded = recorded;
  }

  /** The chosen list. Before the first is chosen, it is what the settings name, with the learners that DNS may not name just now. */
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

  /** Why a proposer or learner may not connect. It may if it is on the list, or if these settings will put it there. */
  findRefusal(name: MemberName, list = this.list): SynodError | undefined {
    if (findMember(list, name) !== undefined) return undefined;
    const { role, id } = name;
    const named = this.#named(role);
    const isNamed = named?.members.has(id) ?? true;
    // Scaling up on Kubernetes brings the ids of removed pods back, so DNS overrules a removal.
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

  /** Whether a member came onto the list by the settings, which no longer name it. DNS does not name a learner whose node is down, so it cannot withdraw one. */
  isWithdrawn({ role, id, isPinned }: ListedMember): boolean {
    const named = this.#named(role);
    if (named === undefined || isPinned || named.members.has(id)) return false;
    return role === 'learner' ? named.isFixed : named.isSettled;
  }

  /** R5: whether a start waits for this learner. No list can be chosen while too many acceptors wait, so a change of the settings counts at once. */
  isAwaited(learner: number): boolean {
    const member = findMember(this.list, { role: 'learner', id: learner });
    return member !== undefined && !this.isWithdrawn(member);
  }

  /** DNS may name only one of three learners while the others start, so only a fixed setting proves that a single learner is meant. */
  holderRule(voters: Voters | undefined, list = this.list): HolderRule {
    const { holdersMin, learner } = this.settings;
    return makeHolderRule(list, voters, holdersMin ?? (learner?.isFixed === true ? 1 : 2));
  }

  #named(role: MemberName['role']): NamedMembers | undefined {
    return role === 'acceptor' ? undefined : this.settings[role];
  }
}
