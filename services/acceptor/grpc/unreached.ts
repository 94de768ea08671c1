/** Asks the proposers and the learners what a change would take from them. */
import { messageOf, shortened } from '../../../shared/base/errors.ts';
import type { Succession } from '../reconfiguration/changes.ts';
import { pause, setOf } from '../../../shared/reconfiguration/peer.ts';
import { hasBothQuorums, newcomersOf, quorumOf } from '../../../shared/membership/configuration.ts';
import type { Configuration, ConfigurationMember } from '../../../shared/membership/configuration.ts';
import type { Directory } from '../../../shared/host/discovery/directory.ts';
import type { Connection } from '../../../shared/rpc/connection.ts';
import { Member } from '../../../shared/host/member.ts';
import type { MemberPorts } from '../../../shared/host/member.ts';
import { isHeard, ON_WIRE } from '../../../shared/ops/member.ts';
import type { Said } from '../../../shared/ops/member.ts';
import { writeMember } from '../../../shared/wire/codec/configuration.ts';
import { writeHeader } from '../../../shared/wire/codec/header.ts';
import type { Header } from '../../../shared/wire/gen/synod/v1/common.ts';
import { LearnerServiceService } from '../../../shared/wire/gen/synod/v1/learner_service.ts';
import { ProposerServiceService } from '../../../shared/wire/gen/synod/v1/proposer_service.ts';

/** For the first answer of DNS, and then for that of a member, which waits half as long for the acceptor. Milliseconds. */
const ANSWER_MS = 3_000;

interface Asking {
  readonly role: 'proposer' | 'learner';
  readonly connection: Connection;
  readonly header: Header;
  readonly timeoutMs: number;
  readonly onSilence: (error: unknown) => void;
}

/** What a change would mean for one member. */
interface Effect {
  readonly who: string;
  /** One for each new acceptor that it does not reach. */
  readonly troubles: readonly string[];
  readonly heard: readonly number[];
  readonly now: Quorums;
  readonly later: Quorums;
}

/** Which quorums a member hears. */
interface Quorums {
  readonly phase2: boolean;
  readonly both: boolean;
}

/** What works with the first of these quorums now, and needs the second after a change. */
const NEEDS = {
  // A leader goes on with phase 2 alone, but every log needs a new one after the change.
  proposer: [['phase2', 'both']],
  // A learner learns with phase 2 alone, and needs phase 1 for linearizable reads.
  learner: [
    ['phase2', 'phase2'],
    ['both', 'both'],
  ],
} as const;

/** For people: why an automatic change should wait. Never rejects. */
export async function objectionsTo(
  change: Succession,
  directories: Readonly<Record<Asking['role'], Directory | undefined>>,
  host: MemberPorts,
  timeoutMs = ANSWER_MS,
): Promise<string[]> {
  const [proposers, learners] = await Promise.all([
    unreachedBy('proposer', directories.proposer, change, host, timeoutMs),
    unreachedBy('learner', directories.learner, change, host, timeoutMs),
  ]);
  return [...proposers, ...learners];
}

/**
 * The members of a role that do not reach a new acceptor; or those that would lose their quorum, if none would keep one and they
 * outnumber those that do not answer. The pods that leave cannot wait long, so one of several members must not hold their removal back.
 */
async function unreachedBy(
  role: Asking['role'],
  directory: Directory | undefined,
  change: Succession,
  host: MemberPorts,
  timeoutMs: number,
): Promise<string[]> {
  if (directory === undefined) return [];
  const { clock, log } = host;
  for (const end = clock.now() + timeoutMs; !directory.isAsked && clock.now() < end;) await pause(clock, 10);
  // As a client, which need not name a configuration: the member may not have heard of the last change.
  const header = writeHeader({
    cluster: host.header.cluster,
    configuration: '',
    role: 'client',
    id: 0,
    incarnation: undefined,
  });
  const ask = async ([id, address]: readonly [number, string]): Promise<Effect[]> => {
    const member = new Member(role, id, address, host);
    const onSilence = (error: unknown): void => {
      log.debug({ [role]: id, error: messageOf(error) }, 'a member does not say which acceptors it reaches');
    };
    try {
      const effect = await effectOn({ role, connection: member.connection, header, timeoutMs, onSilence }, change);
      return [{ who: `${role} ${id}`, ...effect }];
    } catch (error) {
      onSilence(error);
      return [];
    } finally {
      member.close();
    }
  };
  const asked = [...directory.members];
  const effects = (await Promise.all(asked.map(ask))).flat();
  const losing = effects.filter(({ now }) =>
    NEEDS[role].some(([has, needs]) => now[has] && !effects.some(({ later }) => later[needs])),
  );
  // A member that this acceptor cannot ask may work well with those that stay.
  const silent = asked.length - effects.length;
  const objecting = losing.length > silent ? losing : [];
  return [
    ...objecting.map(
      ({ who, heard }) =>
        `${who} hears only acceptors ${heard.join(', ')}, and no ${role} that answers would have a quorum after the change`,
    ),
    ...effects.flatMap(({ who, troubles }) => troubles.map((trouble) => `${who} ${trouble}`)),
  ];
}

async function effectOn(asking: Asking, { present, planned }: Succession): Promise<Omit<Effect, 'who'>> {
  const heard = await heardBy(asking);
  const newcomers = newcomersOf(present, planned);
  const quorumsIn = (of: Configuration): Quorums => {
    const counts = (member: ConfigurationMember): boolean =>
      heard.includes(member.acceptor) || newcomers.includes(member);
    const [quorum, positions] = [quorumOf(of), setOf(of.members.flatMap((member, at) => (counts(member) ? [at] : [])))];
    return { phase2: quorum.isPhase2(positions), both: hasBothQuorums(quorum, positions) };
  };
  const said = await Promise.all(newcomers.map((newcomer) => troubleWith(asking, newcomer)));
  const troubles = newcomers.flatMap(({ acceptor }, at) => {
    const trouble = said[at] ?? '';
    return trouble === '' ? [] : [`does not reach acceptor ${acceptor} (${shortened(trouble)})`];
  });
  // The change takes nothing from a member that is cut off from all. One that has just started has no links yet.
  const matters = troubles.length > 0 && (heard.length > 0 || (await reachesAny(asking, present)));
  return { troubles: matters ? troubles : [], heard, now: quorumsIn(present), later: quorumsIn(planned) };
}

async function reachesAny(asking: Asking, { members }: Configuration): Promise<boolean> {
  return (await Promise.all(members.map((member) => troubleWith(asking, member)))).includes('');
}

/** By the links in use: a member that can open no new connection may still work over its old ones. */
async function heardBy({ role, connection, header, timeoutMs }: Asking): Promise<number[]> {
  const said: Said =
    role === 'proposer'
      ? { role, status: await connection.unary(ProposerServiceService.status, { header }, { timeoutMs }), logs: [] }
      : { role, status: await connection.unary(LearnerServiceService.status, { header }, { timeoutMs }), logs: [] };
  return said.status.links.filter((link) => link.role === ON_WIRE.acceptor && isHeard(said, link)).map(({ id }) => id);
}

/** Empty if the member reaches that acceptor. Undefined if it does not answer. */
function troubleWith(asking: Asking, acceptor: ConfigurationMember): Promise<string | undefined> {
  const { role, connection, header, timeoutMs, onSilence } = asking;
  const { reach } = role === 'proposer' ? ProposerServiceService : LearnerServiceService;
  return connection.unary(reach, { header, acceptor: writeMember(acceptor) }, { timeoutMs }).then(
    ({ trouble }) => trouble,
    (error: unknown) => {
      onSilence(error);
      return undefined;
    },
  );
}
