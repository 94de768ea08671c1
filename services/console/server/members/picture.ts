/** One look at the cluster, and the whole view that follows from it. */
import { SynodError, shortened } from '../../../../shared/base/errors.ts';
import { RESERVED_LOG_PREFIX } from '../../../../shared/base/limits.ts';
import { idsOf } from '../../../../shared/paxos/membership/configuration.ts';
import { quorumSystem } from '../../../../shared/paxos/quorum/setting.ts';
import { legalSystems } from '../../../../shared/view/configuration/operator.ts';
import { progressOf } from '../../../../shared/view/configuration/progress.ts';
import type { MemberProgress, View } from '../../../../shared/view/configuration/progress.ts';
import { decidingOf } from '../../../../shared/view/deciding.ts';
import { laterOf } from '../../../../shared/view/later.ts';
import type { Member } from '../../../../shared/view/member.ts';
import type { Certificate, ChangeProgress, MemberRow, Members, Verdict } from '../../api/members.ts';
import { hasQuorum, lossesNow, quorumsOf, verdict } from './quorums.ts';
import type { Standing } from './quorums.ts';
import { LOGS_MAX, answersOf, leadersOf, rowOf } from './rows.ts';

export interface Look {
  readonly members: readonly Member[];
  /** Undefined: no acceptor has told its configurations. */
  readonly view: View | undefined;
  /** By address; undefined without TLS. */
  readonly certificates: ReadonlyMap<string, Certificate> | undefined;
}

const LEADERS_MAX = 8;

export function pictureOf({ members, view, certificates }: Look): Members {
  const standing = standingOf(members);
  const quorums = standing && quorumsOf(standing);
  const rows = members.map((member) => rowOf(member, members, certificates?.get(member.place.address)));
  const progress = view === undefined || view.present.number === 1 ? undefined : changeOf(view);
  const { canDecide, summary } = decidingOf(members);
  const isStoppedOtherwise = canDecide === false && standing !== undefined && hasQuorum(standing, 'phase2');
  return {
    verdict: isStoppedOtherwise
      ? verdict(
          'bad',
          `Enough acceptors answer, but the cluster cannot decide. ${summary}`,
          `应答的接受者足够，但集群无法作出决定。${summary}`,
        )
      : (quorums?.verdict ??
        verdict('unknown', 'The members that answer do not tell the quorums.', '应答的成员没有给出法定人数。')),
    remarks: [
      ...(progress === undefined || progress.stage === 'done' ? [] : [progress.verdict]),
      ...remarksOf(rows, view),
    ],
    quorums,
    losses: standing === undefined ? [] : lossesNow(standing),
    systems: standing === undefined ? [] : legalSystems(standing.ids).map(({ setting }) => setting),
    history: (view?.history ?? [])
      .map(({ number, members: named, quorum, change, by, atMs }) => ({
        number,
        acceptors: idsOf({ members: named }),
        quorum,
        change,
        by,
        atMs,
      }))
      .reverse(),
    progress,
    members: rows,
    hasTls: certificates !== undefined,
    leaders: [...leadersOf(members)]
      .map(([log, leader]) => ({ log, leader, canMove: !log.startsWith(RESERVED_LOG_PREFIX) }))
      .sort((a, b) => Number(b.canMove) - Number(a.canMove) || (a.log < b.log ? -1 : 1))
      .slice(0, LEADERS_MAX),
    led: rows.reduce((sum, { leads = 0 }) => sum + leads, 0),
    logsMax: LOGS_MAX,
  };
}

/** Undefined where the members that answer name no quorum system, or several, or not all acceptors are known. */
export function standingOf(members: readonly Member[]): Standing | undefined {
  const later = laterOf(members);
  const acceptors = members.filter(({ place, spare }) => place.role === 'acceptor' && spare !== 'unlisted');
  const ids = later === undefined ? [...new Set(acceptors.map(({ id }) => id))].sort((a, b) => a - b) : idsOf(later);
  const named = answersOf(members)
    .flatMap(({ status }) => status.process?.quorumSetting ?? [])
    .filter((each) => each !== '');
  const [setting, other] = later === undefined ? new Set(named) : [later.quorum];
  if (setting === undefined || other !== undefined) return undefined;
  const up = acceptors.filter(takesPart);
  const out = ids.filter((id) => !up.some((each) => each.id === id));
  const full = up.filter(isFull).map(({ id }) => id);
  try {
    return { system: quorumSystem(setting, ids), ids, out, full };
  } catch (error) {
    if (error instanceof SynodError) return undefined;
    throw error;
  }
}

function takesPart({ said, absent, spare }: Member): boolean {
  if (spare !== undefined) return false;
  return typeof said === 'string' ? absent === 'not asked' : said.role === 'acceptor' && said.status.speaks;
}

function isFull({ said }: Member): boolean {
  return typeof said !== 'string' && said.role === 'acceptor' && said.status.journal?.hasRoom === false;
}

function changeOf(view: View): ChangeProgress {
  const { stage, members } = progressOf(view);
  const { number } = view.present;
  const complete = members.filter(({ state }) => state === 'complete').length;
  const [en, zh] = [
    `${complete} of ${members.length} acceptors are complete`,
    `${members.length} 个接受者中 ${complete} 个已完成`,
  ];
  return {
    stage,
    verdict:
      stage === 'done'
        ? verdict(
            'good',
            `The change is done: ${en}. No disk that has left is needed any more.`,
            `变更已完成：${zh}。不再需要任何已退出的磁盘。`,
          )
        : verdict(
            'warn',
            `The change to configuration ${number} is under way: ${en}. Delete no disk yet.`,
            `正在变更到配置 ${number}：${zh}。先不要删除任何磁盘。`,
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

function copyingOf({ state, copied, logs }: MemberProgress): Verdict {
  if (state === 'silent') return verdict('bad', 'does not answer on its disk', '未以它的磁盘应答');
  if (state === 'waiting') return verdict('warn', 'has not begun', '尚未开始');
  if (logs === 0) return verdict('warn', 'lists the logs', '正在列出日志');
  return verdict('warn', `has copied ${copied} of ${logs} logs`, `已复制 ${logs} 个日志中的 ${copied} 个`);
}

function remarksOf(rows: readonly MemberRow[], view: View | undefined): Verdict[] {
  const versions = [...new Set(rows.flatMap(({ version }) => version ?? []))].sort().join(', ');
  const expiring = rows
    .filter(({ certificate }) => certificate !== undefined && certificate.verdict.health !== 'good')
    .map(({ name }) => name)
    .join(', ');
  const proposed = view?.proposed?.change;
  return [
    proposed !== undefined &&
      verdict(
        'warn',
        `A further change has votes, and is not known to be agreed: ${proposed}.`,
        `另一项变更已有投票，尚不确定是否已达成一致：${proposed}。`,
      ),
    versions.includes(', ') &&
      verdict('warn', `Members run different versions: ${versions}.`, `成员的版本不同：${versions}。`),
    expiring !== '' && verdict('warn', `Renew the certificates of ${expiring}.`, `请更新这些成员的证书：${expiring}。`),
  ].filter((remark) => remark !== false);
}
