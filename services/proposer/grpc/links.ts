/** The connections of a proposer: to the acceptors, the other proposers and the learners. */
import { addressesOf } from '#shared/membership/configuration.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import type { StatusSource } from '#shared/host/discovery/arrival.ts';
import type { ListedDirectory } from '#shared/host/discovery/listed-directory.ts';
import type { ClusterMembers } from '#shared/membership/member-list.ts';
import { headerIn } from '#shared/wire/codec/header.ts';
import type { Link } from '#shared/wire/gen/synod/v1/common.ts';
import { AcceptorLinks } from './acceptors.ts';
import type { LinkPorts } from './acceptors.ts';
import { LearnerLinks } from './learners.ts';
import type { LearnerPorts } from './learners.ts';
import { PeerLinks } from './peers.ts';

export interface Directories {
  /** Addresses by id, in the order of the ids. */
  readonly acceptors: ReadonlyMap<number, string>;
  readonly proposers: ListedDirectory;
  readonly learners: ListedDirectory;
}

export class Links {
  /** The links to the acceptors of the current configuration. They are replaced when it changes. */
  acceptors: AcceptorLinks;
  readonly peers: PeerLinks;
  readonly learners: LearnerLinks;
  readonly #directories: Directories;
  readonly #ports: LinkPorts & LearnerPorts;
  #isClosed = false;

  constructor(directories: Directories, ports: LinkPorts & LearnerPorts) {
    this.#directories = directories;
    this.#ports = ports;
    this.acceptors = new AcceptorLinks(directories.acceptors, { ...ports, header: headerIn(ports.header, undefined) });
    this.peers = new PeerLinks(directories.proposers.members, ports);
    this.learners = new LearnerLinks(directories.learners.members, ports);
  }

  start(): void {
    this.acceptors.start();
    this.peers.start();
    this.learners.start();
    const { proposers, learners } = this.#directories;
    for (const [directory, links] of [
      [proposers, this.peers],
      [learners, this.learners],
    ] as const)
      directory.watch({
        onMember: (id, address) => {
          links.place(id, address);
        },
        answers: (id) => links.answers(id),
      });
  }

  /**
   * Connects to the acceptors of a newer configuration (R17). The caller must have closed the links to the previous
   * ones.
   */
  connect(configuration: Configuration): void {
    if (this.#isClosed) return;
    const header = headerIn(this.#ports.header, configuration);
    const addresses = addressesOf(configuration, this.#directories.acceptors);
    this.acceptors = new AcceptorLinks(addresses, { ...this.#ports, header });
    this.acceptors.start();
  }

  /** Switches to the proposers and learners of a newer member list (R18). */
  adopt(members: ClusterMembers): void {
    this.#directories.proposers.adopt(members);
    this.#directories.learners.adopt(members);
  }

  close(): void {
    this.#isClosed = true;
    this.#directories.proposers.stop();
    this.#directories.learners.stop();
    this.acceptors.close();
    this.peers.close();
    this.learners.close();
  }

  /**
   * Returns the rows of `Status.links`. If `heartbeatMs` is given, it is reported as the heartbeat interval of the
   * links to other proposers.
   */
  rows(heartbeatMs?: number): Link[] {
    const intervalMs = heartbeatMs === undefined ? undefined : Math.ceil(heartbeatMs);
    const peers = this.peers.links().map((link) => ({ ...link, intervalMs }));
    return [...this.acceptors.links(), ...peers, ...this.learners.links()];
  }

  /**
   * Returns the other proposers and the learners, for the readiness check that they reach this process. Undefined until
   * both lists have been looked up.
   */
  others(): readonly StatusSource[] | undefined {
    const { proposers, learners } = this.#directories;
    return proposers.isAsked && learners.isAsked ? [...this.peers.others(), ...this.learners.others()] : undefined;
  }

  addressOf(proposer: number): string | undefined {
    return this.#directories.proposers.members.get(proposer);
  }

  /** The reason why the learners cannot be looked up, if there is one. */
  get learnersTrouble(): string | undefined {
    return this.#directories.learners.trouble;
  }
}
