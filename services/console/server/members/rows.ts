/** What is shown of each member. */
import { shortened } from '../../../../shared/base/errors.ts';
import type { Member, Said, SaidBy } from '../../../../shared/ops/member.ts';
import { answering, linksTo } from '../../../../shared/ops/member.ts';
import { NEARLY_FULL, whyNotReady } from '../../../../shared/ops/diagnosis/members.ts';
import { ROLES } from '../../../../shared/ops/endpoints.ts';
import { chosenOf, logRows } from '../../../../shared/ops/log-rows.ts';
import type { JournalStatus } from '../../../../shared/wire/gen/synod/v1/acceptor.ts';
import { Leading } from '../../../../shared/wire/gen/synod/v1/proposer.ts';
import type { Certificate, MemberDetail, MemberRow, QueueRow } from '../../api/members.ts';
import type { Overview } from '../../api/overview.ts';
import type { Told } from '../../api/protocol.ts';
import { verdict } from './quorums.ts';

/** The logs that are asked of each member, the first by name. */
export const LOGS_MAX = 200;
const NOTES_MAX = 8;
/** Of links, and of queues. */
const LISTED_MAX = 64;

export function answersOf(members: readonly Member[]): Said[] {
  return members.flatMap(({ said }) => (typeof said === 'string' ? [] : [said]));
}

/** What the members say, and what the overview makes of it. */
export interface Heard {
  readonly members: readonly Member[];
  readonly overview: Pick<Overview, 'verdict' | 'members' | 'troubles'>;
}

export function rowOf(member: Member, heard: Heard, certificate?: Certificate): MemberRow {
  const { place, id, said, standby } = member;
  const { role, address, lasting } = place;
  const own = { name: `${role}-${id}`, role, id, address, lasting, standby, state: stateOf(member, heard) };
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
  const links = ROLES.flatMap((role) =>
    linksTo(role, said).map(({ id, address, connected }) => ({
      role,
      id,
      address: shortened(address),
      isConnected: connected,
    })),
  )
    .sort((a, b) => a.role.localeCompare(b.role) || a.id - b.id)
    .slice(0, LISTED_MAX);
  return { ...row, queues: queuesOf(said), links };
}

/** By log. Of two that take themselves for the leader, it is the one in the higher round. */
export function leadersOf(members: readonly Member[]): Map<string, number> {
  const claims = answering('proposer', members).flatMap(({ id, said }) =>
    said.logs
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

/** The overview has one state for each id, and none for standbys. */
function stateOf({ place: { role }, id, said, standby }: Member, { members, overview }: Heard): Told {
  const isDown = typeof said === 'string';
  if (standby !== undefined && isDown) return verdict('unknown', 'not a member', '不是成员');
  if (standby === 'lost') return verdict('bad', 'lost its disk', '磁盘已丢失');
  if (standby === 'unlisted') return verdict('unknown', 'spare', '备用');
  if (isDown && members.some((other) => other.place.role === role && other.id === id && other.standby === 'lost'))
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

/** In the log in which it is furthest behind what is known to be chosen. */
function lagOf({ logs }: SaidBy<'learner'>, all: readonly Member[]): MemberRow['lag'] {
  const own = new Map(logs.map((each) => [each.log, each]));
  let worst = { slots: 0, log: '', waitsFor: '' };
  for (const row of logRows(all)) {
    // A log that no learner lists may have ended, and one that a full page does not name may be on the next.
    if (Object.keys(row.applied).length === 0 || (!own.has(row.log) && logs.length >= LOGS_MAX)) continue;
    const { applied = 0, waitsFor = '' } = own.get(row.log) ?? {};
    const slots = chosenOf(row) - applied;
    if (slots > worst.slots) worst = { slots, log: row.log, waitsFor: shortened(waitsFor) };
  }
  return worst;
}

function queuesOf({ status }: Said): QueueRow[] {
  return status.queues
    .slice(0, LISTED_MAX)
    .map(({ name, length, limit, refused }) => ({ name: shortened(name, 80), length, limit, refused }));
}

function notesOf(said: Said): string[] {
  const stopped = said.role === 'learner' ? said.status.stopped.map(({ log, reason }) => `${log}: ${reason}`) : [];
  return [whyNotReady(said), ...stopped]
    .filter((note) => note !== '')
    .slice(0, NOTES_MAX)
    .map((note) => shortened(note));
}
