/**
 * The facts about the test cluster that the fuzzer needs to build valid requests. It is given the secret, and reads the
 * rest from the members' status.
 */
import type { Role } from '../../services/local/cluster.ts';
import { clientHeader } from '#shared/client/client.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import { readHistory } from '#shared/wire/codec/configuration.ts';
import { Introduction } from '#shared/wire/gen/synod/v1/acceptor.ts';
import { AcceptorServiceService } from '#shared/wire/gen/synod/v1/acceptor_service.ts';
import { ConfigurationServiceService } from '#shared/wire/gen/synod/v1/configuration_service.ts';
import { LearnerServiceService } from '#shared/wire/gen/synod/v1/learner_service.ts';
import { ProposerServiceService } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import type { Harness } from '../support/cluster.ts';

export interface KnownMember {
  readonly role: Role;
  readonly id: number;
  readonly address: string;
  /** Set for a proposer. */
  readonly incarnation?: Buffer;
  /** The disk id. Set for an acceptor or a learner. */
  readonly disk?: Buffer;
  /** The encoded Introduction message. Set for an acceptor. */
  readonly introduction?: Buffer;
}

/** The known state of a store. keeper.ts updates it while the store is fuzzed. */
export interface KnownStore {
  revision: number;
  members: readonly bigint[];
  /** The authentication tokens, which are empty until those users have logged in. */
  tokens: { root: string; user: string };
}

export interface Known {
  readonly cluster: string;
  /** The id of the first configuration, which proposers and learners expect of their callers. */
  readonly configuration: Buffer;
  /** All configurations, oldest first. */
  readonly history: readonly Configuration[];
  /** The number of the newest list of members. */
  readonly memberList: number;
  readonly secret: string;
  readonly members: readonly KnownMember[];
  /** Set when a store is fuzzed. `members` then lists the learners, with that store's addresses. */
  readonly store?: KnownStore;
}

export async function learn(harness: Harness): Promise<Known> {
  const { cluster } = harness;
  const request = { header: clientHeader() };
  const patience = { timeoutMs: 60_000 };
  const acceptor = harness.at(harness.member('acceptor', 1).grpc);
  const response = await acceptor.unary(ConfigurationServiceService.get, request, patience);
  const [history, memberList] = [readHistory(response.history), response.members?.number ?? 0];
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
