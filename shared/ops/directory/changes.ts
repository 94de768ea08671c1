/**
 * Adds and removes members in a cluster directory. Each function can safely be run again after a crash, and none
 * contacts the running cluster.
 */
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { SynodError } from '#shared/base/errors.ts';
import { ROLES } from '#shared/client/local-ports.ts';
import { requireComplete } from '#shared/process/files.ts';
import { isLoopback } from '#shared/rpc/loopback.ts';
import { idLine } from '#shared/rpc/tls/revoked.ts';
import { AUTHORITY, revoke, revokeCurrent } from '../cert/keys.ts';
import { trustDomain } from '../cert/names.ts';
import { certificatesIn, clusterOf } from '../cert/read.ts';
import type { ClusterDirectory } from './directory.ts';
import { presentMembers, retireAbsent, revokedMembers, settle } from './founding.ts';
import type { Lists } from './founding.ts';
import { formatMembers, hostOf, nameOf, parseFounders, parseMembers, variableOf } from './members.ts';
import { RECORD_FILE, readRecord } from './record.ts';
import type { ClusterRecord, Member } from './record.ts';
import { certifySite } from './site.ts';

type Report = (line: string) => void;

function refuse(text: string): never {
  throw new SynodError('FAILED_PRECONDITION', text);
}

/**
 * Records members, and writes a directory for each with its certificate and `member.env`. An existing member is updated
 * with the new address and zone. If its address changes, the certificate on its old host is revoked.
 */
export async function addMembers(directory: ClusterDirectory, added: readonly Member[], report: Report): Promise<void> {
  const record = await settled(directory);
  const before = new Map(directory.members.map((member) => [nameOf(member), member]));
  const members = [...new Map([...before, ...added.map((member) => [nameOf(member), member] as const)]).values()];
  await requireUsable(directory, added);
  for (const member of added) {
    parseMembers(member.role, formatMembers(member.role, members), `the list of ${member.role}s`);
    if (!directory.hasTls && !isLoopback(hostOf(member)))
      refuse(`${member.address} is beyond loopback, and this cluster has no certificates`);
  }
  for (const member of added)
    if ((before.get(nameOf(member)) ?? member).address !== member.address)
      await revokeCurrent(directory, nameOf(member));
  await update(directory, { ...record, members }, report);
}

/**
 * Removes members from the record and moves their directories to `removed/`. Their ids are revoked, which also covers
 * future certificates, so the ids cannot be reused.
 */
export async function removeMembers(
  directory: ClusterDirectory,
  removed: readonly Pick<Member, 'role' | 'id'>[],
  report: Report,
): Promise<void> {
  const record = await settled(directory);
  const ids = removed.map(({ role, id }) => `${role}/${id}`);
  const ca = join(directory.where(AUTHORITY), 'ca.crt');
  const domain = existsSync(ca) ? clusterOf(certificatesIn(ca)[0]) : undefined;
  if (domain !== undefined)
    await revoke(
      directory,
      ids.map((id) => idLine(`spiffe://${domain}/${id}`)),
    );
  else if (directory.hasTls) report(`Revoke ${ids.join(', ')} in the ca.crt of your own authority.`);
  for (const member of removed) await directory.retire(member);
  const members = directory.members.filter((member) => !removed.map(nameOf).includes(nameOf(member)));
  await update(directory, { ...record, members }, report);
}

/**
 * Updates the cluster directory to describe the cluster that a restore has written to `restored`. The founding members
 * are those in `flags`, or else the current members. The authority is kept, so only members need new certificates.
 */
export async function adoptRestored(directory: ClusterDirectory, restored: string, flags: Lists): Promise<void> {
  const { cluster = '', disks, quorum } = readRecord(restored, 'restore again') ?? {};
  if (disks === undefined || quorum === undefined)
    refuse(`${restored} has no ${RECORD_FILE} of a restore: give --restored the directory that was its --into`);
  trustDomain(cluster);
  const names = readdirSync(restored);
  for (const name of names) requireComplete(join(restored, name));
  if (directory.record?.cluster === cluster) return;
  const present = await presentMembers(directory);
  const list = (role: Member['role']): string => flags[`${role}s`] ?? formatMembers(role, present);
  const founders = { acceptors: list('acceptor'), proposers: list('proposer'), learners: list('learner') };
  if (Object.values(founders).includes(''))
    refuse(`${directory.dir} names no members: give --acceptors, --proposers and --learners`);
  const members = parseFounders(founders).map(
    (member) => present.find((each) => nameOf(each) === nameOf(member) && each.address === member.address) ?? member,
  );
  const ids = members.flatMap(({ role, id }) => (role === 'acceptor' ? id : [])).join();
  if (ids !== Object.keys(disks).join())
    refuse(
      `the restored cluster has the acceptors ${Object.keys(disks).join()}, not ${ids}: name its acceptors with --acceptors, or restore again with --acceptors ${ids}`,
    );
  const lost = names.find((name) => /^learner-\d+$/.test(name) && !members.map(nameOf).includes(name));
  if (lost !== undefined)
    refuse(
      `${lost} has the only copy of the data, and is no member: name it in --learners, or restore again with --learner N`,
    );
  await requireUsable(directory, members);
  await retireAbsent(directory, present, members);
  // Write the settings before the record. Once the record has the new id, a repeated call returns early and would never
  // write them.
  directory.share({
    ...Object.fromEntries(ROLES.map((role) => [variableOf(role), founders[`${role}s`]])),
    SYNOD_QUORUM: quorum,
  });
  directory.save({ cluster, isAdopted: true, disks, founders, members });
}

async function settled(directory: ClusterDirectory): Promise<ClusterRecord> {
  const record = directory.record ?? refuse(`${directory.dir} has no ${RECORD_FILE}: run synodctl init first`);
  await settle(directory, record);
  return directory.record ?? record;
}

async function requireUsable(directory: ClusterDirectory, members: readonly Member[]): Promise<void> {
  const barred = members.find(await revokedMembers(directory));
  if (barred !== undefined)
    refuse(`${barred.role} ${barred.id} is revoked, so all members would refuse it: use another id`);
}

async function update(directory: ClusterDirectory, record: ClusterRecord, report: Report): Promise<void> {
  directory.save(record);
  if (directory.hasTls) await certifySite(directory, record, report);
  directory.publish();
}
