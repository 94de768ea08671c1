/**
 * Keeps the list of members in line with the settings, DNS, and the zones and groups that members report (R18). This
 * creates a cluster's first list, and lets scaling on Kubernetes work without an operator's command.
 */
import { messageOf } from '#shared/base/errors.ts';
import type { Log } from '#shared/base/log.ts';
import { holdBothQuorums, idsOf } from '#shared/membership/configuration.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import { DEFAULT_GROUP } from '#shared/membership/groups.ts';
import { applyChange, findMember, hasSameContents, isSameMember } from '#shared/membership/member-list.ts';
import type { ClusterMembers, MemberName } from '#shared/membership/member-list.ts';
import type { Standing } from '#shared/wire/codec/succession.ts';
import type { Core } from '../core.ts';
import type { Followers } from '../followers.ts';
import type { Changes } from '../reconfiguration/changes.ts';
import type { Sessions } from '../sessions.ts';
import type { ListedMembers } from './listed.ts';
import { findShortfall } from './shortfall.ts';

/** A proposer or learner with an open stream to this acceptor. `zone` is the one that it has reported, and may be empty. */
interface ConnectedMember extends MemberName {
  readonly zone: string;
  readonly group?: string;
}

export function listConnected(sessions: Sessions, followers: Followers): ConnectedMember[] {
  return [
    ...sessions.status().map(({ proposer: id, zone }) => ({ role: 'proposer', id, zone }) as const),
    ...followers.status().map(({ learner: id, zone, group }) => ({ role: 'learner', id, zone, group }) as const),
  ];
}

export interface ReconcilerPorts {
  readonly log: Log;
  /**
   * Returns the proposers and learners with open streams. If it is not provided, the acceptor never proposes a list by
   * itself.
   */
  readonly connected?: () => readonly ConnectedMember[];
}

/** What the reconciler needs from its acceptor. */
interface Own {
  readonly members: ListedMembers;
  readonly changes: Changes;
  readonly core: Core | undefined;
  readonly canVote: boolean;
}

export class Reconciler {
  readonly #own: Own;
  readonly #ports: ReconcilerPorts;
  /** The number of ticks for which the list has been out of date. */
  #staleTicks = 0;
  #isBusy = false;
  #lastFailure = '';

  constructor(own: Own, ports: ReconcilerPorts) {
    this.#own = own;
    this.#ports = ports;
  }

  /**
   * The listed members that this acceptor wants to drop, because its settings no longer name them and they are not
   * connected. Learners are included only once enough of the remaining learners store all trimmed values.
   */
  get unwanted(): MemberName[] {
    const { members, core, canVote } = this.#own;
    const withdrawn = members.chosen.members.filter((member) => members.isWithdrawn(member));
    if (withdrawn.length === 0 || core === undefined || !canVote) return [];
    const connected = this.#ports.connected?.() ?? [];
    const drop = withdrawn.filter((member) => !connected.some((each) => isSameMember(each, member)));
    const rule = members.holderRule(core.voters, applyChange(members.chosen, { drop }));
    const learners = connected.flatMap(({ role, id }) => (role === 'learner' ? id : []));
    const isHeld = findShortfall(core.machine.state, rule, learners) === '';
    return drop.flatMap(({ role, id }) => (isHeld || role !== 'learner' ? { role, id } : []));
  }

  /**
   * Proposes a new list if the current one is out of date. Call it every second. `standings` are the states of the
   * reachable acceptors, including this one. `position` is this acceptor's index in the configuration; it waits that
   * many extra ticks, so that the acceptors do not all propose the same change at once.
   */
  tick(present: Configuration, standings: readonly Standing[], position: number): void {
    const { connected, log } = this.#ports;
    const { proposer, learner } = this.#own.members.settings;
    if (connected === undefined || this.#isBusy || proposer?.isAsked === false || learner?.isAsked === false) return;
    const update = (list: ClusterMembers): ClusterMembers => this.#update(list, present, standings, connected());
    const { list } = this.#own.members;
    const canVote = ({ disk }: { readonly disk: string }): boolean =>
      standings.some((standing) => standing.disk === disk && standing.speaks && standing.isComplete);
    const isStale = (list.number === 0 || !hasSameContents(list, update(list))) && holdBothQuorums(present, canVote);
    this.#staleTicks = isStale ? this.#staleTicks + 1 : 0;
    if (this.#staleTicks <= position) return;
    this.#staleTicks = 0;
    this.#isBusy = true;
    this.#own.changes
      .changeMembers(update)
      .catch((error: unknown) => {
        if (this.#lastFailure === messageOf(error)) return;
        this.#lastFailure = messageOf(error);
        log.warn({ error: this.#lastFailure }, 'the list of members cannot be updated now; it is tried again');
      })
      .finally(() => (this.#isBusy = false));
  }

  #update(
    list: ClusterMembers,
    present: Configuration,
    standings: readonly Standing[],
    connected: readonly ConnectedMember[],
  ): ClusterMembers {
    const { members } = this.#own;
    const reported: ConnectedMember[] = [
      ...standings.flatMap(({ acceptor: id, zone }) => (zone === '' ? [] : ({ role: 'acceptor', id, zone } as const))),
      ...connected.filter((member) => members.findRefusal(member, list) === undefined),
    ];
    // A member that restarts without `--zone` keeps its recorded zone. Otherwise acceptors could trim values that are
    // stored in only that one zone.
    const add = reported.map((member) => {
      const entry = findMember(list, member) ?? members.makeEntry(member);
      const zone = member.zone === '' ? entry.zone : member.zone;
      return { ...entry, zone, group: member.group === DEFAULT_GROUP ? undefined : member.group };
    });
    // Drop a member only if every acceptor wants to. One acceptor's settings may be wrong, or may predate a host that
    // happens to be down.
    const isUnwanted = (member: MemberName): boolean =>
      present.members.every(({ disk }) =>
        standings.find((standing) => standing.disk === disk)?.unwanted.some((each) => isSameMember(each, member)),
      );
    const drop = list.members.filter((member) =>
      member.role === 'acceptor' ? !idsOf(present).includes(member.id) : isUnwanted(member),
    );
    return applyChange(list, { add, drop });
  }
}
