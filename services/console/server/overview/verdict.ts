/** The verdict of `synodctl status` as a headline, and the quorum in words. */
import { CAVEATS } from '../../../../shared/ops/deciding.ts';
import type { Deciding, DecidingCode, Voters } from '../../../../shared/ops/deciding.ts';
import { countText } from '../../../../shared/ops/text.ts';
import { bitCount } from '../../../../shared/paxos/quorum/quorum.ts';
import { keyOf } from '../../api/overview.ts';
import type { Quorum, Trouble, Verdict, Who } from '../../api/overview.ts';
import type { Text } from '../../api/protocol.ts';
import { text } from '../route.ts';
import { NOTHING, nameOf, quoted } from './words.ts';

const REASONS: Readonly<Record<DecidingCode, Text | undefined>> = {
  OK: undefined,
  UNKNOWN: undefined,
  'NO QUORUM': text('no quorum', '达不到法定人数'),
  'NO ROOM': text('journals are full', 'journal 已写满'),
  'NO PROPOSER': text('no proposer', '没有提议者'),
  'NO LEARNER': text('no learner can follow', '没有学习者能跟上'),
  'NO ELECTIONS': text('no new leader can be elected', '无法选出新的领导者'),
  'NOT READY': text('proposals may fail', '提案可能失败'),
  'VALUES MISSING': text('values are missing', '有值缺失'),
  'LOGS REFUSED': text('some logs take no new values', '部分日志不接收新值'),
  'QUORUMS DIFFER': text('quorum systems differ', '法定人数的设置不一致'),
  'CLUSTERS DIFFER': text('the members belong to different clusters', '成员属于不同的集群'),
  'SAME ID': text('two members have the same id', '两个成员的 id 相同'),
};

/** These produce no trouble, because no member is to blame. */
const CONDITIONS: readonly (readonly [string, Text])[] = [
  [
    CAVEATS.proposer,
    text(
      ' This holds only if a proposer runs: the console asks none.',
      '前提是有提议者在运行：控制台没有询问任何提议者。',
    ),
  ],
  [
    CAVEATS.acceptor,
    text(
      ' This holds only if the acceptors have room: the console asks none.',
      '前提是接受者还有空间：控制台没有询问任何接受者。',
    ),
  ],
  [
    CAVEATS.apart,
    text(
      ' Too few learners can call one another to compare their logs, so journals can fill.',
      '能互相连接并比对日志的学习者太少，journal 可能被写满。',
    ),
  ],
  [CAVEATS.learner, text(' The console does not ask all learners.', '控制台没有询问所有学习者。')],
  [
    CAVEATS.holders,
    text(
      ' Acceptors count fewer learners than trim.holders, so they drop no new votes.',
      '接受者计入的学习者少于 trim.holders，因此不会丢弃新的投票。',
    ),
  ],
];

export function verdictOf(
  { canDecide, code, reason: rest }: Deciding,
  quorum: Quorum,
  troubles: readonly Trouble[],
): Verdict {
  const reason = code === 'OK' ? problemsText(troubles.length) : REASONS[code];
  const head =
    canDecide === null
      ? text('It is not known whether the cluster can decide', '不知道集群能否作出决定')
      : canDecide
        ? text('The cluster can decide', '集群可以作出决定')
        : text('The cluster cannot decide', '集群无法作出决定');
  const [en, zh] = canDecide === true ? [', but ', '，但'] : [': ', '：'];
  const title = reason === undefined ? head : text(head.en + en + reason.en, head.zh + zh + reason.zh);
  const said = `${quoted(rest.charAt(0).toUpperCase() + rest.slice(1).replace('; see below', ''))}.`;
  const conditions = CONDITIONS.filter(([caveat]) => rest.includes(caveat)).map(([, words]) => words);
  const why =
    code === 'OK'
      ? conditions.reduce((sum, { en, zh }) => text(sum.en + en, sum.zh + zh), quorum.words)
      : text(said, ['NO QUORUM', 'NO ROOM'].includes(code) ? quorum.words.zh : said);
  const look = lookAt(troubles);
  const isWell = code === 'OK' && troubles.length === 0 && conditions.length === 0;
  const health = canDecide === null ? 'unknown' : canDecide ? (isWell ? 'good' : 'warn') : 'bad';
  return { health, canDecide, title, why: text(why.en + look.en, why.zh + look.zh) };
}

/** The console has just begun to look, and these members have neither answered nor run out of time. */
export function pendingVerdict(pending: readonly Who[]): Verdict {
  const names = nameOf(...pending);
  return {
    health: 'unknown',
    canDecide: null,
    title: text('Checking whether the cluster can decide', '正在检查集群能否作出决定'),
    why: text(`No answer yet from ${names.en}.`, `${names.zh} 尚未应答。`),
  };
}

function problemsText(count: number): Text | undefined {
  return count === 0 ? undefined : text(`has ${countText(count, 'problem')}`, `有 ${count} 个问题`);
}

/** Those with the first kind of trouble: the others are often its effects. */
function lookAt(troubles: readonly Trouble[]): Text {
  const first = troubles.flatMap(({ kind, member }) => (kind === troubles[0]?.kind ? (member ?? []) : []));
  if (first.length === 0) return text('');
  const names = nameOf(...new Map(first.map((member) => [keyOf(member), member])).values());
  return text(` Look at ${names.en}.`, `请查看${names.zh}。`);
}

/** `pending`: members that have not answered yet. */
export function quorumOf(
  { ids, voting: { length: voting }, quorum, isEnough, proposers }: Voters,
  pending: readonly Who[],
): Quorum {
  const acceptors = ids.length;
  const can = text(`${voting} of ${acceptors} acceptors can vote`, `${acceptors} 个接受者中有 ${voting} 个可以投票`);
  if (quorum === undefined) {
    const words = text('The members do not agree on a quorum system.', '成员没有给出一致的法定人数。');
    return { health: 'unknown', acceptors, voting, needed: null, words };
  }
  const fewest = Math.min(...quorum.minimal('phase2').map(bitCount));
  const masks = Array.from({ length: 1 << acceptors }, (_, mask) => mask);
  const isBySize = masks.every((mask) => bitCount(mask) !== fewest || quorum.isPhase2(mask));
  const needs = isBySize
    ? text(`a value needs ${fewest}`, `选定一个值需要 ${fewest} 个`)
    : text(
        `they are ${isEnough ? 'a' : 'not a'} quorum (${quorum.name})`,
        `它们${isEnough ? '' : '不'}构成法定人数（${quorum.name}）`,
      );
  const size = { acceptors, voting, needed: isBySize ? fewest : null };
  const awaited = pending.filter(({ role }) => role === 'acceptor');
  if (awaited.length > 0) return { health: 'unknown', ...size, words: pendingVerdict(awaited).why };
  const [least] = proposers
    .filter((each) => each.voting.length < voting)
    .sort((a, b) => a.voting.length - b.voting.length);
  const fewer =
    least === undefined
      ? NOTHING
      : text(
          ` Proposer ${least.id} reaches ${least.voting.length} of them.`,
          `提议者 ${least.id} 只能联系到其中 ${least.voting.length} 个。`,
        );
  return {
    health: isEnough ? (voting === acceptors ? 'good' : 'warn') : 'bad',
    ...size,
    words: text(`${can.en}; ${needs.en}.${fewer.en}`, `${can.zh}；${needs.zh}。${fewer.zh}`),
  };
}
