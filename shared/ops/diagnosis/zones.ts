/**
 * Reports which zones the cluster could lose now. The acceptors compute this, so that `status`, the console and the
 * alert agree.
 */
import { MEMBER_ROLES, NO_MEMBERS } from '#shared/membership/member-list.ts';
import type { ClusterMembers, MemberName } from '#shared/membership/member-list.ts';
import { listZones } from '#shared/membership/zones.ts';
import { readMembers } from '#shared/wire/codec/members.ts';
import type { ZoneStatus } from '#shared/wire/gen/synod/v1/members.ts';
import { listText, text, verbatim } from '../language.ts';
import type { Text } from '../language.ts';
import { answering, heardBy } from '../member.ts';
import type { Member } from '../member.ts';

/**
 * With fewer zones than this, one zone always has at least half of the acceptors, so nobody expects to survive its
 * loss.
 */
const ZONES_FOR_SURVIVAL = 3;

const RISKS: Readonly<Record<string, Text>> = {
  quorum: text('no quorum would be left'),
  proposer: text('no proposer would be left'),
  learner: text('no learner would be left'),
  data: text('only its learners hold some values'),
};

/** Returns the newest list of members that any acceptor reports, or undefined if none has been chosen. */
export function findList(members: readonly Member[]): ClusterMembers | undefined {
  const lists = answering('acceptor', members).flatMap(({ response }) => response.status.members ?? []);
  const newest = lists.sort((a, b) => b.number - a.number)[0];
  return newest === undefined || newest.number === 0 ? undefined : readMembers(newest);
}

/**
 * Returns the zone report of the best-connected acceptor, because one that is cut off from some members sees too many
 * risks.
 */
export function findZones(members: readonly Member[]): readonly ZoneStatus[] {
  const reports = answering('acceptor', members).map(({ response }) => ({
    zones: response.status.zones,
    heard: (['acceptor', 'proposer', 'learner'] as const).flatMap((role) => heardBy(response, role)).length,
  }));
  return reports.filter(({ zones }) => zones.length > 0).sort((a, b) => b.heard - a.heard)[0]?.zones ?? [];
}

/** Returns the zones in which no member responds or is heard by another member. */
export function listDownZones(members: readonly Member[], list: ClusterMembers | undefined): string[] {
  const response = MEMBER_ROLES.flatMap((role) => answering(role, members));
  const isUp = ({ role, id }: MemberName): boolean =>
    response.some((each) => (each.place.role === role && each.id === id) || heardBy(each.response, role).includes(id));
  const listed = list?.members ?? [];
  return listZones(list ?? NO_MEMBERS).filter((zone) => !listed.some((each) => each.zone === zone && isUp(each)));
}

export function describeDownZone(zone: string): Text {
  return text(
    'zone {zone} is down. Restart no acceptor now, and watch the journals. If it will not return: synodctl zone lost {zone} (docs/run/zones.md)',
    { zone },
  );
}

/**
 * Returns the zones whose loss the cluster would not survive. Empty if it has too few zones for that to be expected.
 */
export function listNeededZones(zones: readonly ZoneStatus[]): ZoneStatus[] {
  return zones.length < ZONES_FOR_SURVIVAL ? [] : zones.filter(({ risk }) => risk !== '');
}

/** Describes one zone, such as `zone east may not fail: no quorum would be left`. */
export function describeZone({ name, risk }: ZoneStatus): Text {
  if (risk === '') return text('zone {name} may fail', { name });
  const why = RISKS[risk] ?? verbatim(risk);
  return text('zone {name} may not fail: {why}', { name, why });
}

/** One line for all zones that may fail, and one for each that may not. */
export function describeZones(zones: readonly ZoneStatus[]): Text[] {
  const names = zones.flatMap(({ name, risk }) => (risk === '' ? name : []));
  const several = text('any one of zones {names} may fail', { names: listText(names) });
  const others = zones.filter(({ risk }) => names.length < 2 || risk !== '').map(describeZone);
  return names.length < 2 ? others : [several, ...others];
}
