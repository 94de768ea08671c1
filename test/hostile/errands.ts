/** What clients and operators do so that members have a reason to call one another with every method. */
import { clientHeader } from '../../shared/client/client.ts';
import { connect } from '../../shared/client/index.ts';
import { machineLog } from '../../shared/machine/machines.ts';
import { DEFAULT_STORE } from '../../shared/machine/stores.ts';
import { storeLog } from '../../shared/store/log.ts';
import { ConfigurationServiceService } from '../../shared/wire/gen/synod/v1/configuration_service.ts';
import { LearnerServiceService } from '../../shared/wire/gen/synod/v1/learner_service.ts';
import { ProposerServiceService } from '../../shared/wire/gen/synod/v1/proposer_service.ts';
import type { Role } from '../../deploy/local/cluster.ts';
import type { Harness } from '../e2e/cluster.ts';

/** The members with a front. Learners turn to the first proposer first. */
export const FAULTY: Readonly<Record<Role, number>> = { acceptor: 3, proposer: 1, learner: 2 };
/** Those that the errands go to. */
export const SOUND: Readonly<Record<Role, number>> = { acceptor: 1, proposer: 2, learner: 1 };
/** It is added and removed again: only a change with a newcomer has members asked whom they reach. */
export const SPARE = 4;

/** Any of them may fail, or wait for ever in a log that is harmed. */
const BRIEFLY = { timeoutMs: 2_000 };
const header = clientHeader();

/** Wrong answers may stop a log for good, so logs are changed. */
const ERRANDS_PER_LOG = 20;
const logOf = (turn: number): string => `errands-${Math.floor(turn / ERRANDS_PER_LOG)}`;
/** Those that made-up messages name. */
export const LOGS = [logOf(0), logOf(ERRANDS_PER_LOG), 'made-up'];

export type Errand = (turn: number) => Promise<unknown>;

/** Each is run again and again, beside the others. */
export function errandsIn(harness: Harness): Errand[] {
  const at = (role: Role) => harness.at(harness.member(role, SOUND[role]).grpc);
  const client = connect({
    proposers: [harness.member('proposer', SOUND.proposer).grpc],
    learners: [harness.member('learner', SOUND.learner).grpc],
    ...BRIEFLY,
  });
  harness.onStop(() => client.close());
  const move = (log: string, to: number): Promise<unknown> =>
    at('proposer').unary(ProposerServiceService.moveLeader, { header, log, to }, BRIEFLY);
  return [
    (turn) => client.propose(logOf(turn), `value ${turn}`),
    (turn) => client.propose(`${logOf(turn)}-fast`, `value ${turn}`, { protocol: 'fast' }),
    // A new leader needs promises and a session table, and the other proposer forwards to it.
    async (turn) => {
      await client.propose(`${logOf(turn)}-moved`, `value ${turn}`);
      await move(`${logOf(turn)}-moved`, 1 + (turn % 2));
    },
    // A proposer reads a decree from a learner once acceptors have dropped it.
    (turn) => client.decide(`decree-${turn % 5}`, `value ${turn}`),
    (turn) => client.read(logOf(turn)),
    // A learner proposes commands to the leader of their log.
    async () => {
      await move(machineLog('counters'), FAULTY.proposer).catch(() => undefined);
      await client.execute('counters', JSON.stringify({ add: 'a', by: 1 }));
    },
    // Those of a store go in a stream.
    async (turn) => {
      await move(storeLog(DEFAULT_STORE.number), FAULTY.proposer).catch(() => undefined);
      await client.store.put('a', `value ${turn}`);
    },
    () => {
      const request = { header, learnerDisk: Buffer.alloc(16, 9), learner: 0, force: true };
      return at('learner').unary(LearnerServiceService.forgetLearner, request, BRIEFLY);
    },
  ];
}

/** Adds the spare, or removes it. Acceptors then vote, and hand over their logs. */
export async function changeAcceptors(harness: Harness): Promise<void> {
  const { get, plan, change } = ConfigurationServiceService;
  const at = harness.at(harness.member('acceptor', SOUND.acceptor).grpc);
  const patience = { timeoutMs: 60_000 };
  const { history } = await at.unary(get, { header }, patience);
  const isMember = history.at(-1)?.members.some(({ acceptor }) => acceptor === SPARE) === true;
  const add = isMember ? [] : [{ acceptor: SPARE, address: harness.member('acceptor', SPARE).grpc }];
  const wish = { header, replace: [], add, remove: isMember ? [SPARE] : [], quorum: '' };
  const { successor } = await at.unary(plan, wish, patience);
  await at.unary(change, { header, successor, ifReached: true }, patience);
}
