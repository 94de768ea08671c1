/** One look at the cluster, and the whole view that follows from it. */
import { shortened } from '../../../../shared/base/errors.ts';
import { RESERVED_LOG_PREFIX } from '../../../../shared/base/limits.ts';
import { idsOf } from '../../../../shared/membership/configuration.ts';
import { changeText } from '../../../../shared/membership/differences.ts';
import { legalSystems } from '../../../../shared/ops/configuration/operator.ts';
import { progressOf } from '../../../../shared/ops/configuration/progress.ts';
import type { MemberProgress, View } from '../../../../shared/ops/configuration/progress.ts';
import { mayLackFirst } from '../../../../shared/ops/configuration/words.ts';
import { diagnose } from '../../../../shared/ops/diagnosis/diagnose.ts';
import { Voters } from '../../../../shared/ops/diagnosis/voters.ts';
import type { Problem as Reason } from '../../../../shared/ops/diagnosis/findings.ts';
import type {
  Certificate,
  ChangeProgress,
  MemberDetail,
  MemberRow,
  Members,
  PastConfiguration,
  Problem,
} from '../../api/members.ts';
import type { Told } from '../../api/protocol.ts';
import { keyOf } from '../../api/overview.ts';
import type { Trouble } from '../../api/overview.ts';
import { firstOf, SHOWN, toldOf } from '../overview/draw.ts';
import { lossesNow, quorumsOf, verdict } from './quorums.ts';
import type { Standing } from './quorums.ts';
import { LOGS_MAX, detailOf, leadersOf, ledUnseen, rowOf } from './rows.ts';
import type { Heard } from './rows.ts';

export interface Look extends Heard {
  /** Undefined: no acceptor has reported its configurations. */
  readonly view: View | undefined;
  /** By address; undefined without TLS. */
  readonly certificates: ReadonlyMap<string, Certificate> | undefined;
}

const LEADERS_MAX = 8;

export function pictureOf(look: Look): Members {
  const { members, overview, view, certificates } = look;
  const standing = standingOf(look);
  const quorums = standing && quorumsOf(standing);
  const rows = members.map((member) => rowOf(member, look, certificates?.get(member.place.address)));
  const progress = view === undefined || view.present.number === 1 ? undefined : changeOf(view);
  const { canDecide, health, title } = overview.verdict;
  const leaders = leadersOf(members);
  const has = (...codes: Reason['code'][]): boolean => troublesOf(look, codes).length > 0;
  // The quorums say nothing of single logs, nor of the links to learners.
  const isTooGood = has('log-refused', 'store-full') || (has('partition') && quorums?.verdict.health === 'good');
  return {
    verdict: canDecide === true && !isTooGood && quorums !== undefined ? quorums.verdict : { health, text: title },
    problems: firstOf(problemsOf(look), SHOWN.troubles),
    remarks: [
      ...(progress === undefined || progress.stage === 'done' ? [] : [progress.verdict]),
      ...remarksOf(rows, look),
    ],
    quorums,
    losses: standing === undefined ? [] : lossesNow(standing),
    systems: standing === undefined ? [] : legalSystems(standing.ids).map(({ setting }) => setting),
    history: pastOf(view?.history ?? []),
    progress,
    members: rows,
    hasTls: certificates !== undefined,
    leaders: [...leaders]
      .map(([log, leader]) => ({ log, leader, canMove: !log.startsWith(RESERVED_LOG_PREFIX) }))
      .sort((a, b) => Number(b.canMove) - Number(a.canMove) || (a.log < b.log ? -1 : 1))
      .slice(0, LEADERS_MAX),
    leadersMore: Math.max(0, leaders.size - LEADERS_MAX) + ledUnseen(members),
    logsMax: LOGS_MAX,
  };
}

/** The newest first. */
function pastOf(history: View['history']): PastConfiguration[] {
  return history
    .map((each) => {
      const { number, quorum, by, atMs } = each;
      return {
        number,
        acceptors: idsOf(each),
        quorum,
        change: number === 1 ? '' : changeText(history, each),
        by,
        atMs,
      };
    })
    .reverse();
}

/** `at`: the address of a standby. Without it, a member goes before a standby that runs under its id. */
export function memberIn(look: Look, name: string, at?: string): MemberDetail | null {
  const named = look.members.filter(({ place: { role }, id }) => keyOf({ role, id }) === name);
  const member =
    named.find(({ place }) => place.address === at) ?? named.find(({ standby }) => standby === undefined) ?? named[0];
  if (member === undefined) return null;
  const problems = member.standby === 'unlisted' ? [] : problemsOf(look);
  return {
    ...detailOf(rowOf(member, look, look.certificates?.get(member.place.address)), member),
    problems: problems.filter((each) => each.member !== undefined && keyOf(each.member) === name),
  };
}

/** Takes the voting acceptors from the overview. Undefined until it knows them, and if the members report no quorum system, or several. */
export function standingOf(heard: Heard): Standing | undefined {
  const { members, overview } = heard;
  const { ids, quorum: system } = new Voters(members);
  const isOpen = overview.members.some(
    ({ role, counts, health }) => role === 'acceptor' && !counts && health === 'unknown',
  );
  if (system === undefined || (isOpen && overview.verdict.canDecide === null)) return undefined;
  const voting = overview.members.filter(({ counts }) => counts).map(({ id }) => id);
  const full = troublesOf(heard, ['journal-full', 'disk-full']).flatMap(({ member }) => member?.id ?? []);
  return { system, ids, out: ids.filter((id) => !voting.includes(id) && !full.includes(id)), full };
}

function troublesOf({ overview }: Heard, codes: readonly Reason['code'][]): Trouble[] {
  return overview.troubles.shown.filter(({ kind }) => codes.some((code) => code === kind));
}

function problemsOf({ overview }: Heard): Problem[] {
  return overview.troubles.shown.map(({ key, health, title, member }) => ({ key, health, title, member }));
}

const KEEP_NO_DISK = { en: 'No disk that has left is needed any more.', zh: '不再需要任何已退出的磁盘。' };
const KEEP_ONE_DISK = {
  en: 'Keep one of the acceptors in --acceptors running with its data: a role that starts asks them where the members are.',
  zh: '请让 --acceptors 中的一个接受者带着它的数据继续运行：角色启动时会向它们询问成员的位置。',
};

function changeOf(view: View): ChangeProgress {
  const { stage, members } = progressOf(view);
  const { number } = view.present;
  const complete = members.filter(({ state }) => state === 'complete').length;
  const [en, zh] = [
    `${complete} of ${members.length} acceptors are complete`,
    `${members.length} 个接受者中 ${complete} 个已完成`,
  ];
  const disks = mayLackFirst(view) ? KEEP_ONE_DISK : KEEP_NO_DISK;
  return {
    stage,
    verdict:
      stage === 'done'
        ? verdict('good', `The change is done: ${en}. ${disks.en}`, `变更已完成：${zh}。${disks.zh}`)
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

function copyingOf({ state, copied, logs }: MemberProgress): Told {
  if (state === 'silent') return verdict('bad', 'does not answer on its disk', '未以它的磁盘应答');
  if (state === 'waiting') return verdict('warn', 'does not take part yet', '尚未参与');
  if (logs === 0) return verdict('warn', 'is asking which logs to copy', '正在列出日志');
  return verdict('warn', `has copied ${copied} of ${logs} logs`, `已复制 ${logs} 个日志中的 ${copied} 个`);
}

function remarksOf(rows: readonly MemberRow[], { members, view }: Look): Told[] {
  const noticed = diagnose({ members, logsMax: 0 })
    .findings.filter(({ reason }) => reason.code === 'versions-differ' || reason.code === 'journal-filling')
    .map((finding): Told => ({ health: 'warn', text: toldOf(finding) }));
  const expiring = rows
    .filter(({ certificate }) => certificate !== undefined && certificate.verdict.health !== 'good')
    .map(({ name }) => name)
    .join(', ');
  const proposed = view?.proposed && changeText(view.history, view.proposed);
  return [
    proposed !== undefined &&
      verdict(
        'warn',
        `A further change has votes, and is not known to be agreed: ${proposed}.`,
        `另一项变更已有投票，尚不确定是否已达成一致：${proposed}。`,
      ),
    ...noticed,
    expiring !== '' && verdict('warn', `Renew the certificates of ${expiring}.`, `请更新这些成员的证书：${expiring}。`),
  ].filter((remark) => remark !== false);
}
