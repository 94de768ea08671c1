/** Builds the table row and the detail page of each member. */
import { shortened } from '#shared/base/errors.ts';
import type { Member, MemberResponse } from '#shared/ops/member.ts';
import { isSame, linksTo } from '#shared/ops/member.ts';
import type { Diagnosis } from '#shared/ops/diagnosis/diagnose.ts';
import { whyNotReady } from '#shared/ops/diagnosis/members.ts';
import { ROLES } from '#shared/ops/endpoints.ts';
import { summarizeMember } from '#shared/ops/member-rows.ts';
import type { JournalStatus } from '#shared/wire/gen/synod/v1/acceptor.ts';
import type { Certificate, MemberDetail, MemberRow, QueueRow } from '../../api/members.ts';
import type { Who } from '../../api/overview.ts';
import type { Assessment } from '../../api/protocol.ts';
import { lagOf } from '../overview/draw.ts';
import type { ClusterPoll } from '../overview/live.ts';
import { verdict } from './quorums.ts';
import { text } from '../language.ts';

const NOTES_MAX = 8;
/** The maximum number of links, and of queues, listed for one member. */
const LISTED_MAX = 64;

export function rowOf(member: Member, look: ClusterPoll, certificate?: Certificate): MemberRow {
  const { place, id, response, standby } = member;
  const { role, address, lasting } = place;
  const own = { name: `${role}-${id}`, role, id, address, lasting, standby, state: stateOf(member, look) };
  if (typeof response === 'string')
    return { ...own, notes: member.isPending === true ? [] : [shortened(response)], faults: [] };
  const { version, uptimeMs, logs, leads, bytes } = summarizeMember(member);
  const facts = factsOf(response, own, look.diagnosis);
  const [queue] = queuesOf(response)
    .filter(({ length }) => length > 0)
    .sort((a, b) => b.length / b.limit - a.length / a.limit);
  return {
    ...own,
    ...facts,
    notes: notesOf(response),
    faults: (response.status.process?.faults ?? []).slice(0, NOTES_MAX).map((fault) => shortened(fault)),
    version: version === null ? undefined : shortened(version, 40),
    uptimeMs: uptimeMs ?? undefined,
    logs: logs ?? undefined,
    leads: leads ?? undefined,
    storeBytes: role === 'learner' ? (bytes ?? undefined) : undefined,
    queue,
    certificate,
  };
}

export function detailOf(row: MemberRow, { response }: Member): Omit<MemberDetail, 'problems'> {
  if (typeof response === 'string') return { ...row, queues: [], links: [] };
  const links = ROLES.flatMap((role) =>
    linksTo(role, response).map(({ id, address, connected }) => ({
      role,
      id,
      address: shortened(address),
      isConnected: connected,
    })),
  )
    .sort((a, b) => a.role.localeCompare(b.role) || a.id - b.id)
    .slice(0, LISTED_MAX);
  return { ...row, queues: queuesOf(response), links };
}

/**
 * Returns a member's state. The overview has one state per id and none for standbys, so standbys and the members that
 * they shadow are handled here.
 */
export function stateOf(
  { place: { role }, id, response, standby }: Member,
  { members, overview }: ClusterPoll,
): Assessment {
  const isDown = typeof response === 'string';
  if (standby !== undefined && isDown) return verdict('unknown', text('not a member'));
  if (standby === 'lost') return verdict('bad', text('lost its disk'));
  if (standby === 'unlisted') return verdict('unknown', text('spare'));
  if (isDown && members.some((other) => other.place.role === role && other.id === id && other.standby === 'lost'))
    return verdict('bad', text('does not answer'));
  const state = overview.members.find((each) => each.role === role && each.id === id);
  return state === undefined ? verdict('unknown', text('not known')) : { health: state.health, text: state.word };
}

function factsOf(response: MemberResponse, who: Who, diagnosis: Diagnosis): Partial<MemberRow> {
  const hex = (disk: Uint8Array | undefined): string | undefined =>
    disk && Buffer.from(disk.subarray(0, 16)).toString('hex');
  switch (response.role) {
    case 'acceptor': {
      const { introduction, journal } = response.status;
      const syncMs = journal?.syncUs === undefined ? undefined : journal.syncUs / 1_000;
      return { disk: hex(introduction?.disk), journal: journalOf(journal, who, diagnosis), syncMs };
    }
    case 'proposer':
      return {};
    case 'learner': {
      const { slots = 0, log = '' } = lagOf(who, diagnosis) ?? {};
      const waitsFor = shortened(response.logs.find((each) => each.log === log)?.waitsFor ?? '');
      return { disk: hex(response.status.disk), lag: { slots, log, waitsFor } };
    }
  }
}

function journalOf(journal: JournalStatus | undefined, who: Who, { findings }: Diagnosis): MemberRow['journal'] {
  if (journal === undefined || journal.bytesMax === 0) return undefined;
  const { bytes, bytesMax, hasRoom, keptBecause } = journal;
  const isFilling = findings.some(({ reason, member }) => reason.code === 'journal-filling' && isSame(member, who));
  return {
    bytes,
    bytesMax,
    health: !hasRoom ? 'bad' : isFilling ? 'warn' : 'good',
    keptBecause: shortened(keptBecause),
  };
}

function queuesOf({ status }: MemberResponse): QueueRow[] {
  return status.queues
    .slice(0, LISTED_MAX)
    .map(({ name, length, limit, refused }) => ({ name: shortened(name, 80), length, limit, refused }));
}

function notesOf(response: MemberResponse): string[] {
  const stopped =
    response.role === 'learner' ? response.status.stopped.map(({ log, reason }) => `${log}: ${reason}`) : [];
  return [whyNotReady(response), ...stopped]
    .filter((note) => note !== '')
    .slice(0, NOTES_MAX)
    .map((note) => shortened(note));
}
