/** What is shown of each member. */
import { shortened } from '../../../../shared/base/errors.ts';
import type { Member, Said } from '../../../../shared/ops/member.ts';
import type { JournalStatus } from '../../../../shared/wire/gen/synod/v1/acceptor.ts';
import { Role as OnWire } from '../../../../shared/wire/gen/synod/v1/common.ts';
import { Leading } from '../../../../shared/wire/gen/synod/v1/proposer.ts';
import type { Certificate, MemberDetail, MemberRow, QueueRow } from '../../api/members.ts';
import type { Overview } from '../../api/overview.ts';
import type { Role, Told } from '../../api/protocol.ts';
import { verdict } from './quorums.ts';

/** The logs that are asked of each member, the first by name. */
export const LOGS_MAX = 200;
const NEARLY_FULL = 0.8;
const NOTES_MAX = 8;
/** Of links, and of queues. */
const LISTED_MAX = 64;
const ROLES = new Map<OnWire, Role>([
  [OnWire.ROLE_ACCEPTOR, 'acceptor'],
  [OnWire.ROLE_PROPOSER, 'proposer'],
  [OnWire.ROLE_LEARNER, 'learner'],
]);

export function answersOf(members: readonly Member[]): Said[] {
  return members.flatMap(({ said }) => (typeof said === 'string' ? [] : [said]));
}

/** What the members say, and what the overview makes of it. */
export interface Heard {
  readonly members: readonly Member[];
  readonly overview: Pick<Overview, 'verdict' | 'members' | 'troubles'>;
}

export function rowOf(member: Member, heard: Heard, certificate?: Certificate): MemberRow {
  const { place, id, said, spare } = member;
  const { role, address, lasting } = place;
  const own = { name: `${role}-${id}`, role, id, address, lasting, spare, state: stateOf(member, heard) };
  if (typeof said === 'string') return { ...own, notes: [shortened(said)], faults: [] };
  const { process, logs } = said.status;
  const facts = factsOf(said, heard.members);
  const [queue] = queuesOf(said)
    .filter(({ length }) => length > 0)
    .sort((a, b) => b.length / b.limit - a.length / a.limit);
  const version = process === undefined ? undefined : shortened(process.version, 40);
  return {
    ...own,
    ...facts,
    notes: notesOf(said),
    faults: (process?.faults ?? []).slice(0, NOTES_MAX).map((fault) => shortened(fault)),
    version,
    uptimeMs: process?.uptimeMs,
    logs,
    queue,
    certificate,
  };
}

export function detailOf(row: MemberRow, { said }: Member): Omit<MemberDetail, 'problems'> {
  if (typeof said === 'string') return { ...row, queues: [], links: [] };
  const links = said.status.links.slice(0, LISTED_MAX).flatMap(({ role: onWire, id, address, connected }) => {
    const role = ROLES.get(onWire);
    return role === undefined ? [] : [{ role, id, address: shortened(address), isConnected: connected }];
  });
  links.sort((a, b) => a.role.localeCompare(b.role) || a.id - b.id);
  return { ...row, queues: queuesOf(said), links };
}

/** By log. Of two that take themselves for the leader, it is the one in the higher round. */
export function leadersOf(members: readonly Member[]): Map<string, number> {
  const claims = members.flatMap(({ id, said }) =>
    typeof said === 'string' || said.role !== 'proposer'
      ? []
      : said.logs
          .filter(({ leading }) => leading === Leading.LEADING_LEADS)
          .map(({ log, ballot }) => ({ log, id, round: ballot?.round ?? 0 })),
  );
  return new Map(claims.sort((a, b) => a.round - b.round || a.id - b.id).map(({ log, id }) => [log, id]));
}

/** Logs with a leader that are beyond those that a proposer was asked for. */
export function ledUnseen(members: readonly Member[]): number {
  return answersOf(members)
    .flatMap((said) => (said.role === 'proposer' && said.logs.length >= LOGS_MAX ? [said] : []))
    .map(({ status, logs }) => status.led - logs.filter(({ leading }) => leading === Leading.LEADING_LEADS).length)
    .reduce((sum, unseen) => sum + Math.max(0, unseen), 0);
}

/** The overview has one state for each id, and none for spares. */
function stateOf({ place: { role }, id, said, spare }: Member, { members, overview }: Heard): Told {
  const isSilent = typeof said === 'string';
  if (spare !== undefined && isSilent) return verdict('unknown', 'not a member', '不是成员');
  if (spare === 'lost') return verdict('bad', 'lost its disk', '磁盘已丢失');
  if (spare === 'unlisted') return verdict('unknown', 'spare', '备用');
  if (isSilent && members.some((other) => other.place.role === role && other.id === id && other.spare === 'lost'))
    return verdict('bad', 'does not answer', '没有应答');
  const state = overview.members.find((each) => each.role === role && each.id === id);
  return state === undefined ? verdict('unknown', 'not known', '未知') : { health: state.health, text: state.word };
}

function factsOf(said: Said, all: readonly Member[]): Partial<MemberRow> {
  const hex = (disk: Uint8Array | undefined): string | undefined =>
    disk && Buffer.from(disk.subarray(0, 16)).toString('hex');
  switch (said.role) {
    case 'acceptor': {
      const { introduction, journal } = said.status;
      const syncMs = journal?.syncUs === undefined ? undefined : journal.syncUs / 1_000;
      return { disk: hex(introduction?.disk), journal: journalOf(journal), syncMs };
    }
    case 'proposer':
      return { leads: said.status.led };
    case 'learner':
      return { disk: hex(said.status.disk), storeBytes: said.status.storeBytes, lag: lagOf(said, all) };
  }
}

function journalOf(journal: JournalStatus | undefined): MemberRow['journal'] {
  if (journal === undefined || journal.bytesMax === 0) return undefined;
  const { bytes, bytesMax, hasRoom, keptBecause } = journal;
  const health = !hasRoom ? 'bad' : bytes >= NEARLY_FULL * bytesMax ? 'warn' : 'good';
  return { bytes, bytesMax, health, keptBecause: shortened(keptBecause) };
}

/** Behind what a proposer knows to be chosen, or another learner has applied. */
function lagOf({ logs }: Extract<Said, { role: 'learner' }>, all: readonly Member[]): MemberRow['lag'] {
  const own = new Map(logs.map((each) => [each.log, each]));
  const ends = answersOf(all).flatMap((other) => {
    if (other.role === 'learner') return other.logs.map(({ log, applied }) => ({ log, end: applied }));
    return other.role === 'proposer' ? other.logs.map(({ log, watermark }) => ({ log, end: watermark })) : [];
  });
  // A proposer may still list a log that has ended, and that all learners have dropped.
  const kept = new Set(
    answersOf(all).flatMap((other) => (other.role === 'learner' ? other.logs.map(({ log }) => log) : [])),
  );
  let worst = { slots: 0, log: '', waitsFor: '' };
  for (const { log, end } of ends) {
    // A log that a full page does not name may be on the next.
    if (!kept.has(log) || (!own.has(log) && logs.length >= LOGS_MAX)) continue;
    const { applied = 0, waitsFor = '' } = own.get(log) ?? {};
    if (end - applied > worst.slots) worst = { slots: end - applied, log, waitsFor: shortened(waitsFor) };
  }
  return worst;
}

function queuesOf({ status }: Said): QueueRow[] {
  return status.queues
    .slice(0, LISTED_MAX)
    .map(({ name, length, limit, refused }) => ({ name: shortened(name, 80), length, limit, refused }));
}

function notesOf(said: Said): string[] {
  const { notReady = [] } = said.status.process ?? {};
  const silent = said.role === 'acceptor' ? said.status.silentBecause : '';
  const own = [
    // Why it is not ready then says the same again.
    ...(silent === '' ? notReady : [silent]),
    ...(said.role === 'learner' ? said.status.stopped.map(({ log, reason }) => `${log}: ${reason}`) : []),
  ];
  return own.slice(0, NOTES_MAX).map((note) => shortened(note));
}
