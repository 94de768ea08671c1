/** What is shown of each member. */
import { shortened } from '../../../../shared/base/errors.ts';
import type { Member, Said } from '../../../../shared/view/member.ts';
import type { JournalStatus } from '../../../../shared/wire/gen/synod/v1/acceptor.ts';
import { Role as OnWire } from '../../../../shared/wire/gen/synod/v1/common.ts';
import { Leading } from '../../../../shared/wire/gen/synod/v1/proposer.ts';
import type { Certificate, MemberDetail, MemberRow, QueueRow, Verdict } from '../../api/members.ts';
import type { Role, Text } from '../../api/protocol.ts';
import { text } from '../route.ts';
import { verdict } from './quorums.ts';

/** The logs that are asked of each member, the first by name. */
export const LOGS_MAX = 200;
/** Members answer at slightly different moments, so under load a few slots mean nothing. */
const BEHIND_SLOTS = 1_000;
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

/** `all`: the members that a learner's lag is measured against. */
export function rowOf(member: Member, all: readonly Member[], certificate?: Certificate): MemberRow {
  const { place, id, said, spare } = member;
  const { role, address } = place;
  const own = { name: `${role}-${id}`, role, id, address, spare };
  if (typeof said === 'string') return { ...own, state: silenceOf(member), notes: [text(shortened(said))] };
  const { process, logs } = said.status;
  const facts = factsOf(said, all);
  const [queue] = queuesOf(said)
    .filter(({ length }) => length > 0)
    .sort((a, b) => b.length / b.limit - a.length / a.limit);
  const version = process === undefined ? undefined : shortened(process.version, 40);
  const state = stateOf(said, spare, facts);
  return {
    ...own,
    ...facts,
    state,
    notes: notesOf(said),
    version,
    uptimeMs: process?.uptimeMs,
    logs,
    queue,
    certificate,
  };
}

export function detailOf(row: MemberRow, { said }: Member): MemberDetail {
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

function silenceOf({ absent, spare }: Member): Verdict {
  if (spare !== undefined) return verdict('unknown', 'no member', '不是成员');
  return absent === 'not asked' ? verdict('unknown', 'not asked', '未询问') : verdict('bad', 'down', '宕机');
}

function stateOf(said: Said, spare: Member['spare'], { journal, lag }: Partial<MemberRow>): Verdict {
  if (spare === 'lost') return verdict('bad', 'lost its disk', '磁盘已丢失');
  if (spare === 'unlisted') return verdict('unknown', 'spare', '备用');
  if (said.role === 'acceptor' && !said.status.speaks) return verdict('bad', 'does not vote', '不投票');
  if (journal?.health === 'bad') return verdict('bad', 'journal full', 'journal 已满');
  if (said.role === 'learner' && said.status.stoppedLogs > 0) return verdict('bad', 'logs stopped', '有日志已停止');
  if ((lag?.slots ?? 0) >= BEHIND_SLOTS) return verdict('warn', 'lags', '落后');
  if ((said.status.process?.notReady.length ?? 0) > 0) return verdict('warn', 'not ready', '未就绪');
  return journal?.health === 'warn' ? verdict('warn', 'nearly full', '将满') : verdict('good', 'ready', '就绪');
}

function factsOf(said: Said, all: readonly Member[]): Partial<MemberRow> {
  const hex = (disk: Uint8Array | undefined): string | undefined =>
    disk && Buffer.from(disk.subarray(0, 16)).toString('hex');
  switch (said.role) {
    case 'acceptor':
      return { disk: hex(said.status.introduction?.disk), journal: journalOf(said.status.journal) };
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
  let worst = { slots: 0, log: '', waitsFor: '' };
  for (const { log, end } of ends) {
    // A log that a full page does not name may be on the next.
    if (!own.has(log) && logs.length >= LOGS_MAX) continue;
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

function notesOf(said: Said): Text[] {
  const { notReady = [], faults = [] } = said.status.process ?? {};
  const silent = said.role === 'acceptor' ? said.status.silentBecause : '';
  const own = [
    // Why it is not ready then says the same again.
    ...(silent === '' ? notReady : [silent]),
    ...(said.role === 'learner' ? said.status.stopped.map(({ log, reason }) => `${log}: ${reason}`) : []),
  ];
  return [
    ...own.map((note) => text(shortened(note))),
    ...faults.map((fault) => text(`injected fault: ${shortened(fault)}`, `注入的故障：${shortened(fault)}`)),
  ].slice(0, NOTES_MAX);
}
