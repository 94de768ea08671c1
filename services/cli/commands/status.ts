/** `synodctl status` and `synodctl logs`: the whole cluster on one screen, with what is down. */
import { RESERVED_LOG_PREFIX } from '#shared/base/limits.ts';
import { idsOf } from '#shared/membership/configuration.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import type { Process, Queue } from '#shared/wire/gen/synod/v1/common.ts';
import { changeText } from '#shared/membership/differences.ts';
import { isUnderWay, progressOf } from '#shared/ops/configuration/progress.ts';
import type { MemberProgress } from '#shared/ops/configuration/progress.ts';
import { membersText } from '#shared/ops/configuration/words.ts';
import { OK } from '../context.ts';
import type { Context } from '../context.ts';
import { EXIT } from '../exit.ts';
import { Sheet, MEMBER_TONES } from '../sheet.ts';
import type { Row, State } from '../sheet.ts';
import { ageText, bytesText, countText, showLine, readName } from '#shared/ops/text.ts';
import { gather } from '#shared/ops/gather.ts';
import type { Member, MemberResponse } from '#shared/ops/gather.ts';
import { findLatestConfiguration, configurationNumberOf, waitingStandbys } from '#shared/ops/latest-configuration.ts';
import { logRows } from '#shared/ops/log-rows.ts';
import { STORE_COLUMNS, storeCells, storeRowsOf, troubledFirst } from '#shared/ops/store/rows.ts';
import type { StoreRow } from '#shared/ops/store/rows.ts';
import { isAboutBackup } from '#shared/ops/diagnosis/backup.ts';
import { diagnose } from '#shared/ops/diagnosis/diagnose.ts';
import type { Diagnosis } from '#shared/ops/diagnosis/diagnose.ts';
import { lineOf, summaryOf } from '#shared/ops/diagnosis/render.ts';
import { describeDownZone, describeZones } from '#shared/ops/diagnosis/zones.ts';
import { DEFAULT_GROUP, groupOf } from '#shared/membership/groups.ts';
import { findMember } from '#shared/membership/member-list.ts';
import { whyNotReady } from '#shared/ops/diagnosis/members.ts';
import { answering, isSame, whoOf } from '#shared/ops/member.ts';
import { logsSummary, noLogsText, printLogs, stoppedUnseen } from './log-rows.ts';
import { prospectOfStandbys, STANDBY_WITHOUT_QUORUM, standbyAdvice, standbyNote } from './standbys.ts';
import { POLICIES } from '#shared/ops/diagnosis/findings.ts';
import { summarizeMember } from '#shared/ops/member-rows.ts';
import type { MemberState, MemberSummary } from '#shared/ops/member-rows.ts';
import { readConfigurations } from '#shared/ops/configuration/read.ts';
import { clusterCommand } from '../declare.ts';
import { syntax } from '../flags.ts';
import { wholeNumber } from '../parse.ts';

const FAULTS_ON = 'faults on';
const STOPPED: State = { text: 'STOPPED', tone: 'bad' };

/** `quorum` is also null for a standby, and for a member that has not moved to the latest configuration. */
interface MemberRow extends Omit<MemberSummary, 'state' | 'queues'> {
  readonly role: string;
  readonly id: number;
  readonly address: string;
  readonly zone: string | null;
  readonly state: MemberState | 'spare' | 'no member';
  readonly queues: readonly Pick<Queue, 'name' | 'length' | 'limit'>[];
  readonly notes: readonly string[];
}

export const statusCommand = clusterCommand({
  name: 'status',
  summary: 'Show whether clients can read and write (exit code 1 if not), and the state of all members and logs.',
  examples: ['synodctl status', 'synodctl status --log orders --json'],
  takes: syntax()
    .option('-l, --log <name>', 'show only this log', readName)
    .option('--all', "include Synod's internal logs")
    .option('--limit <n>', 'maximum number of logs', wholeNumber('--limit', 1), 20),
  async run(_args, options, context) {
    const logsMax = options.limit;
    const members = await gather(context, wantedOf(options, logsMax));
    const later = findLatestConfiguration(members);
    const diagnosis = diagnose({ members, notFound: context.endpoints.notFound, logsMax });
    const { canDecide, survives, backup = null } = diagnosis;
    const { summary } = summaryOf(diagnosis);
    const prospect = prospectOfStandbys(diagnosis);
    const standbys = prospect === 'can join' && !context.json ? waitingStandbys(members) : [];
    const configuration = later === undefined ? null : await configurationRow(later, members, context);
    const rows = members.map((member) =>
      inConfiguration(
        memberRow(member, diagnosis, options.all ?? false),
        member,
        configuration,
        standbys.includes(member),
      ),
    );
    const logs = logRows(members).slice(0, logsMax);
    const stores = storeRowsOf(members);
    const nobody = members.every(({ response }) => typeof response === 'string');
    const findings = diagnosis.findings.map(({ reason, severity, member }) => ({
      code: reason.code,
      severity,
      member,
    }));
    const verdict = diagnosis.verdict.reason.code;
    const { zones, downZones } = diagnosis;
    const report = {
      canDecide,
      survives,
      zones,
      downZones,
      summary,
      verdict,
      findings,
      configuration,
      backup,
      members: rows,
      stores,
      logs,
    };
    context.print(report, () => {
      if (nobody) return [];
      const sheet = new Sheet(context.io);
      sheet.paragraph(summary, summaryState(diagnosis));
      sheet.paragraph('');
      const head = ['role', 'address', 'state', 'up', 'logs', 'leads', 'on disk'];
      sheet.table(head, rows.map(shownMember), { long: 'address' });
      for (const line of [
        ...versionLines(rows),
        ...quorumLines(rows),
        ...survivalLines(survives),
        ...zoneLines(diagnosis),
        ...configurationLines(configuration),
        ...backupLines(diagnosis),
        ...faultLines(rows),
      ])
        sheet.paragraph(line);
      if (prospect === 'no quorum' && waitingStandbys(members).length > 0) sheet.paragraph(STANDBY_WITHOUT_QUORUM);
      for (const { advice, command } of standbys.map((standby) => standbyAdvice(standby, options, context))) {
        sheet.paragraph('');
        sheet.paragraph(advice);
        // Keep the command on one line, so that it can be copied.
        sheet.lines.push(showLine(`  ${command}`));
      }
      if (options.log === undefined) printStores(sheet, stores, logsMax);
      sheet.paragraph('');
      if (logs.length === 0) sheet.paragraph(noLogs(options.log, members, canDecide));
      else printLogs(sheet, logs);
      const known = Math.max(...rows.map(({ logs }) => logs ?? 0));
      if (options.log === undefined && logs.length === logsMax && known > logsMax)
        sheet.lines.push(`… of ${known} logs; see --limit, --log, --all or synodctl logs`);
      else if (options.log === undefined && options.all !== true && known > logs.length)
        sheet.lines.push(`and ${known - logs.length} of Synod's own logs (--all)`);
      return sheet.lines;
    });
    if (nobody) return nobodyAnswers(context, members);
    return canDecide === false ? EXIT.refused : OK;
  },
});

export const logsCommand = clusterCommand({
  name: 'logs',
  summary: 'List all logs with their leaders, ballots and watermarks.',
  examples: ['synodctl logs --all --json'],
  takes: syntax()
    .option('--all', "include Synod's internal logs")
    .option('--limit <n>', 'maximum number of logs', wholeNumber('--limit', 1), 1_000),
  async run(_args, options, context) {
    const logsMax = options.limit;
    const members = await gather(context, wantedOf(options, logsMax));
    if (members.every(({ response }) => typeof response === 'string')) return nobodyAnswers(context, members);
    const rows = logRows(members).slice(0, logsMax);
    const isCut = rows.length === logsMax;
    const unseen = stoppedUnseen(rows, members);
    const diagnosis = diagnose({ members, notFound: context.endpoints.notFound, logsMax: 0 });
    const { canDecide } = diagnosis;
    const { code } = diagnosis.verdict.reason;
    const isUnhealthy = canDecide === false || code === 'clusters-differ' || code === 'quorums-differ';
    context.print(rows, () => {
      const sheet = new Sheet(context.io);
      // Print the diagnosis first, because the table still shows leaders while nothing can be chosen.
      if (isUnhealthy) sheet.paragraph(summaryOf(diagnosis).summary, summaryState(diagnosis));
      if (unseen !== undefined) sheet.paragraph(unseen, STOPPED);
      else if (rows.length === 0) sheet.paragraph(noLogs(undefined, members, canDecide));
      if (rows.length > 0) {
        const summary = logsSummary(rows, isCut || unseen !== undefined, hasAnswered('learner', members));
        sheet.paragraph(summary, rows.some(({ isStopped }) => isStopped) ? STOPPED : undefined);
        sheet.paragraph('');
        printLogs(sheet, rows);
      }
      return sheet.lines;
    });
    if (unseen !== undefined && context.json) context.io.err(unseen);
    if (isCut) context.io.err(`… the first ${logsMax}; more with --limit N`);
    for (const { place, id, response, standby } of members)
      if (typeof response === 'string' && standby === undefined)
        context.io.err(showLine(`without ${place.role} ${id}: ${response}`));
    // Fail when an outage hides all logs, so that a script does not mistake it for an empty cluster.
    return rows.length === 0 && isUnhealthy ? EXIT.refused : OK;
  },
});

/**
 * The word that begins the summary, with its colour. `OK` gets the warning colour if the summary goes on to list
 * problems.
 */
function summaryState(diagnosis: Diagnosis): State {
  const { code: text } = summaryOf(diagnosis);
  if (text !== 'OK') return { text, tone: text === 'NOT READY' || text === 'UNKNOWN' ? 'doubtful' : 'bad' };
  const hasProblems = diagnosis.findings.some(({ reason }) => POLICIES[reason.code].isInSummary);
  return { text, tone: hasProblems ? 'doubtful' : 'good' };
}

function noLogs(wanted: string | undefined, members: readonly Member[], canDecide: boolean | null): string {
  return noLogsText(hasAnswered('acceptor', members) && canDecide === true, wanted);
}

function hasAnswered(role: MemberResponse['role'], members: readonly Member[]): boolean {
  return answering(role, members).length > 0;
}

/** Reports that no member returned its status, and returns the exit code or throws the cause. */
export function nobodyAnswers(context: Context, members: readonly Member[]): number {
  requireSomebody(context);
  const denying = members.find(({ deniesCaller }) => deniesCaller === true);
  const [why] = [denying, ...members].flatMap((each) => (typeof each?.response === 'string' ? [each.response] : []));
  if (denying !== undefined || members.every(({ isOther }) => isOther === true)) {
    context.io.err(showLine(`synodctl: ${why ?? ''}`));
    return EXIT.refused;
  }
  const where = context.endpoints.places.map((each) => each.address).join(', ');
  context.io.err(showLine(`synodctl: no status from any of ${where}: ${why ?? 'nobody answers'}`));
  return EXIT.unreachable;
}

/** Throws the same error as other commands if no member accepts a connection. */
export function requireSomebody({ endpoints }: Context): void {
  if (endpoints.places.some(({ listening }) => listening)) return;
  for (const role of endpoints.roles) endpoints.reachable(role);
}

function wantedOf(
  options: { readonly all?: boolean; readonly log?: string },
  logsMax: number,
): { all: boolean; logsMax: number; log?: string } {
  return { all: options.all ?? false, logsMax, ...(options.log === undefined ? {} : { log: options.log }) };
}

function memberRow(member: Member, diagnosis: Diagnosis, all: boolean): MemberRow {
  const { place, id, response } = member;
  const { role, address } = place;
  const listed = diagnosis.list && findMember(diagnosis.list, { role, id });
  const zone = listed === undefined || listed.zone === '' ? null : listed.zone;
  const summary = summarizeMember(member);
  const queues = summary.queues.map(({ name, length, limit }) => ({ name, length, limit }));
  const notes =
    typeof response === 'string'
      ? [response]
      : [
          ...problemNotes(member, response, diagnosis),
          ...faultNotes(response.status.process),
          factNote(response, all),
        ].filter((note) => note !== '');
  return { role, id, address, zone, ...summary, queues, notes };
}

/**
 * Adjusts an acceptor's row for its place in the latest configuration. A standby is no problem unless it replaces a
 * lost disk, so its only note says what to do with it.
 */
function inConfiguration(
  row: MemberRow,
  member: Member,
  later: ConfigurationRow | null,
  isAdvised: boolean,
): MemberRow {
  const { response, standby } = member;
  const number = String(later?.number ?? 1);
  const needed =
    later === null || later.done === true
      ? undefined
      : 'if it was a member, its disk is needed until the change is done';
  if (typeof response === 'string')
    return standby === undefined
      ? row
      : { ...row, state: 'no member', notes: [needed ?? `not in configuration ${number}`] };
  if (standby !== undefined && response.role === 'acceptor') {
    const why = isAdvised
      ? standbyNote(member)
      : response.status.silentBecause || `it has not heard of configuration ${number} yet`;
    const keep = standby === 'lost' || needed === undefined ? [] : [needed];
    return {
      ...row,
      state: 'spare',
      quorum: null,
      logs: null,
      notes: [why, ...keep, ...faultNotes(response.status.process)],
    };
  }
  if (configurationNumberOf(response) >= (later?.number ?? 1)) return row;
  // The acceptor may already know the new configuration, and be waiting for disk space to store it.
  return { ...row, quorum: null, notes: [`it has not moved to configuration ${number} yet`, ...row.notes] };
}

/** Describes the latest configuration, once the first one has been changed. */
interface ConfigurationRow {
  readonly number: number;
  readonly change: string;
  readonly acceptors: readonly number[];
  /** True once no disk of an earlier configuration is needed. Null if too few acceptors answer to tell. */
  readonly done: boolean | null;
  readonly members: readonly MemberProgress[] | null;
}

async function configurationRow(
  later: Configuration,
  members: readonly Member[],
  context: Context,
): Promise<ConfigurationRow> {
  const view = await readConfigurations(members, context);
  const { number } = later;
  const change = changeText(view?.history ?? [], later);
  const progress = view?.present.number === number ? progressOf(view) : undefined;
  const isUnfinished = progress !== undefined && view !== undefined && isUnderWay(view);
  const done = progress?.stage === 'done' ? true : isUnfinished ? false : null;
  return { number, change, acceptors: idsOf(later), done, members: progress?.members ?? null };
}

/** Formats a line such as `configuration 2 (replace 3)  acceptors 1, 2, 3; all are complete`. */
function configurationLines(row: ConfigurationRow | null): string[] {
  if (row === null) return [];
  const { number, change, acceptors, members } = row;
  const rest = members === null ? '' : `; ${membersText(members)}`;
  return [`configuration ${number} (${change})  acceptors ${acceptors.join(', ')}${rest}`];
}

/** Formats a line such as `backup  s3://bucket/prod: 1.2 GiB, up to 3s ago`, and one for each problem of the backup. */
function backupLines({ backup, findings }: Diagnosis): string[] {
  const lines = findings.filter(isAboutBackup).map((finding) => lineOf(finding));
  if (backup !== undefined) {
    const { target, bytes, ageMs, spans } = backup;
    const reach = spans.length === 0 ? 'no known point to restore' : `up to ${ageText(ageMs)} ago`;
    lines.unshift(showLine(`${target}: ${bytesText(bytes)}, ${reach}`));
  }
  return lines.map((line) => `backup  ${line}`);
}

/** The names of the members, by their value in a column. Those without a value are left out. */
function groupMembers(rows: readonly MemberRow[], column: 'version' | 'quorum'): Map<string, string[]> {
  const groups = new Map<string, string[]>();
  for (const { [column]: value, role, id } of rows)
    if (value !== null) groups.getOrInsert(value, []).push(`${role} ${id}`);
  return groups;
}

/**
 * Formats `version  0.4.0`, or during an upgrade one line for each version with its members. A column for versions
 * would not fit into 80 characters.
 */
function versionLines(rows: readonly MemberRow[]): string[] {
  const who = groupMembers(rows, 'version');
  return [...who].map(([version, members]) => `version  ${version}${who.size === 1 ? '' : `: ${members.join(', ')}`}`);
}

/**
 * Formats `quorums  majority: any 2 of 3`. If members were started with different quorum systems, it lists who has
 * which.
 */
function quorumLines(rows: readonly MemberRow[]): string[] {
  const who = groupMembers(rows, 'quorum');
  if (who.size === 1) return [...who.keys()].map((quorum) => `quorums  ${quorum}`);
  return [...who].map(
    ([quorum, members]) => `quorums DIFFER, so that members refuse one another  ${quorum}: ${members.join(', ')}`,
  );
}

function printStores(sheet: Sheet, stores: readonly StoreRow[], most: number): void {
  if (stores.length === 0) return;
  const shown = troubledFirst(stores).slice(0, most);
  sheet.paragraph('');
  sheet.table(
    STORE_COLUMNS,
    shown.map((row) => ({ cells: storeCells(row) })),
    { long: 'store' },
  );
  if (stores.length > most) sheet.paragraph(`… of ${stores.length} stores; see --limit or synodctl store list`);
}

/** Formats a line such as `survives  the loss of any 2 machines`. */
function survivalLines(losses: number | null): string[] {
  if (losses === null) return [];
  return [
    `survives  ${losses === 0 ? 'no further loss for certain' : `the loss of any ${countText(losses, 'machine')}`}`,
  ];
}

/** Formats lines such as `zones  any one of zones a, b, c may fail`. */
function zoneLines({ zones, downZones, list }: Diagnosis): string[] {
  const lines = [...downZones.map(describeDownZone), ...describeZones(zones)].map(({ en }) => en);
  if (list?.members.some(({ zone }) => zone !== '' && zone === list.leaderZone) === true)
    lines.push(`leaders prefer zone ${list.leaderZone}`);
  return lines.map((line) => showLine(`zones  ${line}`));
}

/** Returns one line for all members that allow injected faults but have none active. */
function faultLines(rows: readonly MemberRow[]): string[] {
  const isOn = rows.some(({ notes }) => notes.includes(FAULTS_ON));
  return isOn ? [`${FAULTS_ON}: members accept synodctl fault`] : [];
}

function faultNotes(process: Process | undefined): string[] {
  if (process?.faultsOn !== true) return [];
  return process.faults.length === 0 ? [FAULTS_ON] : process.faults.map((fault) => `fault ${fault}`);
}

/**
 * Lists a member's problems. The diagnosis covers one process for each id, so a second process with that id shows only
 * its own reason for not being ready.
 */
function problemNotes(member: Member, response: MemberResponse, { findings, members }: Diagnosis): string[] {
  if (!members.includes(member)) return [whyNotReady(response)];
  return findings
    .filter((finding) => isSame(finding.member, whoOf(member)))
    .map((finding) => (finding.reason.code === 'not-ready' ? finding.reason.why : lineOf(finding)));
}

/** Returns a note with facts about a member. With `all`, it also covers Synod's internal logs. */
function factNote(response: MemberResponse, all: boolean): string {
  switch (response.role) {
    case 'acceptor': {
      const { keptBecause = '', hasRoom = true } = response.status.journal ?? {};
      const isHidden = !all && hasRoom && keptBecause.startsWith(`log "${RESERVED_LOG_PREFIX}`);
      return keptBecause === '' || isHidden ? '' : `kept: ${keptBecause}`;
    }
    case 'proposer':
      return `leads ${response.status.led}, ${response.status.inFlight} in flight`;
    case 'learner': {
      const { subscribers, members } = response.status;
      const group = groupOf(response.status);
      const hasGroups = group !== DEFAULT_GROUP || (members?.placements.length ?? 0) > 0;
      return [
        ...(hasGroups ? [`group ${group}`] : []),
        ...(subscribers === 0 ? [] : [`${subscribers} subscribers`]),
      ].join(', ');
    }
  }
}

function shownMember(row: MemberRow): Row {
  const { role, id, uptimeMs, logs, leads, bytes, bytesMax } = row;
  // Show only queues that are more than 2 % full; `--json` has all of them.
  const busy = row.queues.filter((queue) => queue.length * 50 > queue.limit);
  const queued = busy.map(({ name, length, limit }) => `${name} ${length}/${limit}`);
  const share =
    bytes === null || bytesMax === null || bytesMax === 0 ? '' : ` (${Math.floor((100 * bytes) / bytesMax)}%)`;
  const saidElsewhere = [FAULTS_ON, `leads ${String(leads)}, 0 in flight`];
  return {
    cells: [
      `${role} ${id}`,
      row.address,
      { text: row.state, tone: MEMBER_TONES[row.state] },
      uptimeMs === null ? '–' : ageText(uptimeMs),
      String(logs ?? '–'),
      String(leads ?? '–'),
      bytes === null ? '–' : bytesText(bytes) + share,
    ],
    notes: [
      ...row.notes.filter((note) => !saidElsewhere.includes(note)),
      ...(queued.length === 0 ? [] : [`queued: ${queued.join(', ')}`]),
    ],
  };
}
