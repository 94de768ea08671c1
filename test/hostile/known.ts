/** What a hostile member knows of its cluster. It has the secret, and members tell the rest to everybody who asks for their status. */
import type { Role } from '../../services/local/cluster.ts';
import { clientHeader } from '../../shared/client/client.ts';
import type { Configuration } from '../../shared/membership/configuration.ts';
import { readHistory } from '../../shared/wire/codec/configuration.ts';
import { Introduction } from '../../shared/wire/gen/synod/v1/acceptor.ts';
import { AcceptorServiceService } from '../../shared/wire/gen/synod/v1/acceptor_service.ts';
import { ConfigurationServiceService } from '../../shared/wire/gen/synod/v1/configuration_service.ts';
import { LearnerServiceService } from '../../shared/wire/gen/synod/v1/learner_service.ts';
import { ProposerServiceService } from '../../shared/wire/gen/synod/v1/proposer_service.ts';
import type { Harness } from '../support/cluster.ts';

export interface KnownMember {
  readonly role: Role;
  readonly id: number;
  readonly address: string;
  /** Of a proposer. */
  readonly incarnation?: Buffer;
  /** Of an acceptor or a learner. */
  readonly disk?: Buffer;
  /** Of an acceptor: an encoded Introduction. */
  readonly introduction?: Buffer;
}

/** What a client of a store has found out about it. It changes while the store is attacked. */
export interface KnownStore {
  revision: number;
  members: readonly bigint[];
  /** Empty while nobody has logged in. */
  tokens: { root: string; user: string };
}

export interface Known {
  readonly cluster: string;
  /** The id of the first configuration, which proposers and learners expect of their callers. */
  readonly configuration: Buffer;
  /** The present configuration last. */
  readonly history: readonly Configuration[];
  /** The number of the newest list of members. */
  readonly memberList: number;
  readonly secret: string;
  readonly members: readonly KnownMember[];
  /** Where a store is attacked. Then `members` are the learners, with the addresses of that store. */
  readonly store?: KnownStore;
}

export async function learn(harness: Harness): Promise<Known> {
  const { cluster } = harness;
  const request = { header: clientHeader() };
  const patience = { timeoutMs: 60_000 };
  const acceptor = harness.at(harness.member('acceptor', 1).grpc);
  const told = await acceptor.unary(ConfigurationServiceService.get, request, patience);
  const [history, memberList] = [readHistory(told.history), told.members?.number ?? 0];
  const configuration = Buffer.from(history[0]!.id, 'hex');
  const members = await Promise.all(
    cluster.members.map(async ({ role, id, grpc: address }): Promise<KnownMember> => {
      const at = harness.at(address);
      if (role === 'acceptor') {
        const { introduction } = await at.unary(AcceptorServiceService.status, request, patience);
        const bytes = Buffer.from(Introduction.encode(introduction!).finish());
        return { role, id, address, disk: Buffer.from(introduction!.disk), introduction: bytes };
      }
      if (role === 'learner') {
        const { disk } = await at.unary(LearnerServiceService.status, request, patience);
        return { role, id, address, disk: Buffer.from(disk) };
      }
      const { header } = await at.unary(ProposerServiceService.status, request, patience);
      return { role, id, address, incarnation: Buffer.from(header!.incarnation) };
    }),
  );
  return { cluster: cluster.id, configuration, history, memberList, secret: cluster.secret, members };
}
