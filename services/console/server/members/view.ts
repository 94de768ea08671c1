/** Builds the data of the Members view from the diagnosis, the configuration history and the certificates. */
import { shortened } from '#shared/base/errors.ts';
import { RESERVED_LOG_PREFIX } from '#shared/base/limits.ts';
import { isStoreLog } from '#shared/machine/stores.ts';
import { idsOf } from '#shared/membership/configuration.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import { summarizeChange } from '#shared/membership/differences.ts';
import { legalSystems } from '#shared/ops/configuration/operator.ts';
import { isUnderWay, progressOf } from '#shared/ops/configuration/progress.ts';
import type { MemberProgress, View } from '#shared/ops/configuration/progress.ts';
import { mayLackFirst } from '#shared/ops/configuration/words.ts';
import { without } from '#shared/ops/diagnosis/voters.ts';
import { describeDownZone, describeZone, describeZones } from '#shared/ops/diagnosis/zones.ts';
import { joinTexts, nameOf, verbatim } from '#shared/ops/language.ts';
import { whoOf } from '#shared/ops/member.ts';
import type { Certificate, ChangeProgress, MemberDetail, MemberRow, Members } from '../../api/members.ts';
import type { Text, Assessment } from '../../api/protocol.ts';
import { keyOf } from '../../api/overview.ts';
import { LOGS_MAX } from '../overview/poller.ts';
import { byKindAndName, countStores, firstOf, forPage, describeFinding } from '../overview/draw.ts';
import type { ClusterPoll } from '../overview/live.ts';
import { lossesNow, quorumsOf, verdict } from './quorums.ts';
import type { Standing } from './quorums.ts';
import { detailOf, rowOf } from './rows.ts';
import { text } from '../language.ts';

export interface Facts {
  /** The configuration history. Undefined if no acceptor has reported it. */
  readonly view: View | undefined;
  /** The members' certificates by address. Undefined without TLS. */
  readonly certificates: ReadonlyMap<string, Certificate> | undefined;
}

export type Survey = ClusterPoll & Facts;

const LEADERS_MAX = 8;

export function buildMembersView(survey: Survey): Members {
  const { members, diagnosis, overview, view, certificates } = survey;
  const standing = standingOf(survey);
  const rows = members.map((member) => rowOf(member, survey, certificates?.get(member.place.address)));
  const progress = view === undefined || view.present.number === 1 ? undefined : changeOf(view);
  const leaders = diagnosis.logs
    .flatMap(({ row: { log }, leader }) => {
      const canMove = isStoreLog(log) || !log.startsWith(RESERVED_LOG_PREFIX);
      return leader === null ? [] : { log, store: diagnosis.storeNames.get(log), leader, canMove };
    })
    .sort(byKindAndName);
  const history = view?.history ?? [];
  return {
    verdict: overview.verdict,
    problems: forPage(overview).troubles,
    remarks: [...(progress?.verdict.health === 'warn' ? [progress.verdict] : []), ...remarksOf(rows, survey)],
    quorums: standing && quorumsOf(standing),
    losses: standing === undefined ? [] : lossesNow(standing),
    systems: standing === undefined ? [] : legalSystems(standing.ids).map(({ setting }) => setting),
    history: history.toReversed().map((each) => {
      const { number, quorum, by, atMs } = each;
      return { number, acceptors: idsOf(each), quorum, change: describeChange(history, each), by, atMs };
    }),
    progress,
    members: rows,
    hasTls: certificates !== undefined,
    leaders: firstOf(leaders, LEADERS_MAX + countStores(leaders)),
    logsMax: overview.logs.total > diagnosis.logs.length ? LOGS_MAX : undefined,
  };
}

/**
 * Returns the details of the member with this name. `at` selects a standby by address; without it, a member takes
 * precedence over a standby with the same id.
 */
export function findMemberDetail(survey: Survey, name: string, at?: string): MemberDetail | null {
  const named = survey.members.filter((each) => keyOf(whoOf(each)) === name);
  const member =
    named.find(({ place }) => place.address === at) ?? named.find(({ standby }) => standby === undefined) ?? named[0];
  if (member === undefined) return null;
  const problems = member.standby === 'unlisted' ? [] : survey.overview.troubles.shown;
  return {
    ...detailOf(rowOf(member, survey, survey.certificates?.get(member.place.address)), member),
    problems: problems.filter((each) => each.member !== undefined && keyOf(each.member) === name),
  };
}

/**
 * Returns which acceptors can vote. Undefined while that is unknown, or if the members report no quorum system or
 * conflicting ones.
 */
export function standingOf({ diagnosis, overview }: ClusterPoll): Standing | undefined {
  const { ids, quorum: system, voting, full } = diagnosis.voters;
  if (system === undefined || overview.quorum.health === 'unknown' || diagnosis.verdict.reason.code === 'too-few-asked')
    return undefined;
  return { system, ids, out: without(ids, [...voting, ...full]), full, copies: diagnosis.holding?.copies };
}

const KEEP_NO_DISK = text('No disk that has left is needed any more.');
const KEEP_DISKS = verdict(
  'unknown',
  text('The acceptors that answer have finished this change. Delete no old disk until the others answer, too.'),
);
const NEEDS_LEARNER = text(
  'A role that starts may now find the acceptors only through a learner. Check that one is ready before you stop the last of those in --acceptors.',
);

function changeOf(view: View): ChangeProgress {
  const { stage, members } = progressOf(view);
  if (stage !== 'done' && !isUnderWay(view)) return { stage: 'unknown', verdict: KEEP_DISKS, members: [] };
  const { number } = view.present;
  const complete = members.filter(({ state }) => state === 'complete').length;
  const progress = text('{complete} of {count} acceptors are complete', { complete, count: members.length });
  const disks = mayLackFirst(view) ? NEEDS_LEARNER : KEEP_NO_DISK;
  return {
    stage,
    verdict:
      stage === 'done'
        ? verdict('good', text('The change is done: {progress}. {disks}', { progress, disks }))
        : verdict(
            'warn',
            text('The change to configuration {number} is under way: {progress}. Delete no disk yet.', {
              number,
              progress,
            }),
          ),
    members: members
      .filter(({ state }) => state !== 'complete')
      .map((each) => ({
        id: each.acceptor,
        verdict: copyingOf(each),
        copied: each.copied,
        logs: each.logs,
        trouble: shortened(each.trouble),
      })),
  };
}

function copyingOf({ state, copied, logs }: MemberProgress): Assessment {
  if (state === 'silent') return verdict('bad', text('does not answer on its disk'));
  if (state === 'waiting') return verdict('warn', text('does not take part yet'));
  if (logs === 0) return verdict('warn', text('is asking which logs to copy'));
  return verdict('warn', text('has copied {copied} of {logs} logs', { copied, logs }));
}

function remarksOf(rows: readonly MemberRow[], { diagnosis, view }: Survey): Assessment[] {
  const noticed = diagnosis.findings
    .filter(({ reason }) => reason.code === 'versions-differ' || reason.code === 'journal-filling')
    .map((finding): Assessment => ({ health: 'warn', text: describeFinding(finding) }));
  const expiring = nameOf(...rows.filter(({ certificate }) => (certificate?.verdict.health ?? 'good') !== 'good'));
  const proposed = view?.proposed && describeChange(view.history, view.proposed);
  return [
    proposed !== undefined &&
      verdict('warn', text('A further change has votes, and is not known to be agreed: {proposed}.', { proposed })),
    ...noticed,
    ...diagnosis.downZones.map((zone): Assessment => ({ health: 'warn', text: describeDownZone(zone) })),
    ...describeZones(diagnosis.zones.filter(({ risk }) => risk === '')).map((text): Assessment => ({
      health: 'good',
      text,
    })),
    ...diagnosis.zones.flatMap((zone): Assessment[] =>
      zone.risk === '' ? [] : [{ health: 'warn', text: describeZone(zone) }],
    ),
    expiring.en !== '' && verdict('warn', text('Renew the certificates of {expiring}.', { expiring })),
  ].filter((remark) => remark !== false);
}

/** Translates the summary of a configuration change, such as `replace 3, add 4`. */
function describeChange(history: readonly Configuration[], next: Configuration): Text {
  const items = summarizeChange(history, next).map(({ phrase, acceptor }) =>
    joinTexts([text(phrase), verbatim(acceptor === undefined ? '' : ` ${acceptor}`)]),
  );
  return joinTexts(items, text(', |between steps of a change'));
}
