/** What is wrong with single members, by their own word or by their silence. */
import { storeLog } from '../../../../shared/kv/log.ts';
import { refusedLogs } from '../../../../shared/ops/deciding.ts';
import type { Member, Said } from '../../../../shared/ops/member.ts';
import { bytesText } from '../../../../shared/ops/text.ts';
import { keyOf } from '../../api/overview.ts';
import type { Hearing, MemberState, Trouble, TroubleKind, Who } from '../../api/overview.ts';
import type { Text } from '../../api/protocol.ts';
import { text } from '../route.ts';
import type { Lasting } from './lasting.ts';
import { about, isSame, logName, msText, quoted } from './words.ts';

/** What one look sees. It is a trouble once it has lasted. */
export interface Finding extends Pick<Trouble, 'kind' | 'log' | 'title' | 'detail'> {
  readonly member: Who;
  /** How long it has lasted, if a member knows. */
  readonly forMs?: number | undefined;
}

/** A disk counts as slow if a sync takes this long. Milliseconds. */
const SLOW_SYNC_MS = 100;
/** The disk of a silent acceptor hangs if a sync takes this long. Milliseconds. */
const HUNG_SYNC_MS = 1_000;

interface Kind {
  readonly health: Trouble['health'];
  /** For its member. */
  readonly word: Text;
  /** A healthy cluster has it for a moment now and then. Milliseconds. */
  readonly afterMs: number;
}

/** Causes come before their effects. */
const KINDS: Readonly<Record<TroubleKind, Kind>> = {
  down: { health: 'bad', word: text('down', '无应答'), afterMs: 0 },
  denies: { health: 'bad', word: text('refuses the console', '拒绝控制台'), afterMs: 0 },
  full: { health: 'bad', word: text('full', '已写满'), afterMs: 0 },
  'hung-disk': { health: 'bad', word: text('disk hangs', '磁盘卡住'), afterMs: 0 },
  stopped: { health: 'bad', word: text('log stopped', '日志已停止'), afterMs: 0 },
  // A member that hangs looks cut off until the console's request to it has run out of time.
  cut: { health: 'bad', word: text('link cut', '链路中断'), afterMs: 4_000 },
  'no-proposer': { health: 'bad', word: text('cannot write', '无法写入'), afterMs: 0 },
  refuses: { health: 'bad', word: text('refuses values', '拒绝新值'), afterMs: 1_000 },
  leaderless: { health: 'bad', word: text('no leader', '没有领导者'), afterMs: 1_500 },
  unserved: { health: 'warn', word: text('store not served', '存储未提供服务'), afterMs: 2_000 },
  'slow-disk': { health: 'warn', word: text('slow disk', '磁盘慢'), afterMs: 1_000 },
  'slow-link': { health: 'warn', word: text('slow link', '链路慢'), afterMs: 2_000 },
  lag: { health: 'warn', word: text('lags', '落后'), afterMs: 0 },
  'not-ready': { health: 'warn', word: text('not ready', '未就绪'), afterMs: 0 },
};

/** The findings that have lasted, the worst first. Without a quorum, the lack of a leader is only an effect. */
export function troublesOf(
  findings: readonly Finding[],
  lasting: Pick<Lasting, 'since' | 'hasLasted'>,
  hasQuorum = true,
): Trouble[] {
  const order = Object.keys(KINDS);
  const rank = ({ kind }: Trouble): number =>
    kind === 'leaderless' && !hasQuorum ? order.length : order.indexOf(kind);
  return findings
    .map(({ forMs, ...finding }): Trouble => {
      const { kind, member } = finding;
      const key = `${kind} ${keyOf(member)}`;
      return { ...finding, key, health: KINDS[kind].health, ...lasting.since(key, forMs) };
    })
    .filter((trouble) => lasting.hasLasted(trouble, KINDS[trouble.kind].afterMs))
    .sort((a, b) => rank(a) - rank(b));
}

/** Its worst trouble, if it has one. */
export function stateOf(member: Who, troubles: readonly Trouble[]): Pick<MemberState, 'health' | 'word'> | undefined {
  const worst = troubles.find((trouble) => trouble.kind !== 'leaderless' && isSame(trouble.member, member));
  return worst && { health: worst.health, word: KINDS[worst.kind].word };
}

export function memberFindings(each: Member, hearings: readonly Hearing[], nowMs: number): Finding[] {
  const { said, absent, place, id } = each;
  const member = { role: place.role, id };
  if (typeof said !== 'string') {
    const found = said.role === 'acceptor' ? diskFindings(member, said) : stoppedFindings(member, said);
    return [...found, ...storeFindings(member, said), ...readinessFindings(member, said)];
  }
  if (absent === 'not asked') return [];
  const detail = withStop(said.includes(place.address) ? said : `${place.address}: ${said}`);
  if (each.deniesCaller === true)
    return [{ kind: 'denies', member, title: about(member, 'refuses the console', '拒绝控制台'), detail }];
  const heardAt = hearings.flatMap(({ from, sinceMs }) => (isSame(from, member) ? (sinceMs ?? []) : []));
  return [
    {
      kind: 'down',
      member,
      forMs: heardAt.length === 0 ? undefined : nowMs - Math.max(...heardAt),
      title: about(member, 'does not answer', '没有应答'),
      detail,
    },
  ];
}

/** What a member said, with a full stop: a link follows it. */
function withStop(said: string): Text {
  return text(quoted(said).replace(/(?<![.…])$/, '.'));
}

function refusalFinding(member: Who, log: string): Finding {
  return {
    kind: 'refuses',
    member,
    title: about(member, `refuses new values for the log ${logName(log)}`, `拒绝日志 ${logName(log)} 的新值`),
    detail: text(
      'The log has used its part of the journal, and others may have, too. Votes are dropped only when enough learners hold their values (trim.holders).',
      '该日志已用完它在 journal 中的份额，其他日志也可能如此。只有足够多的学习者持有这些值（trim.holders），投票才会被丢弃。',
    ),
  };
}

function diskFindings(member: Who, said: Said & { role: 'acceptor' }): Finding[] {
  const { journal, speaks } = said.status;
  if (journal === undefined) return [];
  const [refused] = refusedLogs(said);
  const found = refused === undefined ? [] : [refusalFinding(member, refused)];
  if (!journal.hasRoom) {
    const limit = bytesText(journal.bytesMax);
    const kept = journal.keptBecause === '' ? '' : ` Kept: ${quoted(journal.keptBecause)}.`;
    const why =
      journal.bytes >= journal.bytesMax
        ? text(`It has reached ${limit} (journal.bytes.max)`, `已达到 ${limit}（journal.bytes.max）`)
        : text('Its disk is full, or it has too many files open', '磁盘已满，或打开的文件过多');
    const detail = text(`${why.en}, so it votes in no new slot.${kept}`, `${why.zh}，因此不再为新槽位投票。${kept}`);
    found.push({ kind: 'full', member, title: about(member, 'has a full journal', '的 journal 已写满'), detail });
  }
  const ms = (journal.syncUs ?? 0) / 1_000;
  if (!speaks && ms >= HUNG_SYNC_MS) {
    const detail = text(
      `A sync has taken ${msText(ms)}, and the acceptor does not vote.`,
      `一次 fsync 已用时 ${msText(ms)}，该接受者不再投票。`,
    );
    found.push({ kind: 'hung-disk', member, title: about(member, 'has a disk that hangs', '的磁盘卡住了'), detail });
  } else if (ms >= SLOW_SYNC_MS) {
    const detail = text(
      `A sync takes ${msText(ms)}, and each of its votes waits for one.`,
      `一次 fsync 需要 ${msText(ms)}，而它的每次投票都要等一次。`,
    );
    found.push({ kind: 'slow-disk', member, title: about(member, 'has a slow disk', '的磁盘很慢'), detail });
  }
  return found;
}

function stoppedFindings(member: Who, said: Said): Finding[] {
  const [first] =
    said.role === 'proposer'
      ? said.logs.filter(({ stopped }) => stopped !== '').map(({ log, stopped }) => ({ log, reason: stopped }))
      : said.role === 'learner'
        ? said.status.stopped
        : [];
  if (first === undefined) return [];
  const title = about(member, `has stopped the log ${logName(first.log)}`, `停止了日志 ${logName(first.log)}`);
  return [{ kind: 'stopped', member, title, detail: withStop(first.reason) }];
}

function storeFindings(member: Who, said: Said): Finding[] {
  const stores = said.role === 'learner' ? said.status.stores : [];
  const found: Finding[] = [];
  if (said.role === 'learner' && said.status.lacksProposer) {
    const title = about(member, 'can call no proposer', '无法连接任何提议者');
    const detail = text(
      'Writes to stores fail there. Check that a proposer runs, the setting --proposers of the learner, and firewalls.',
      '在该学习者上对存储的写入都会失败。请检查是否有提议者在运行、该学习者的 --proposers 设置以及防火墙。',
    );
    found.push({ kind: 'no-proposer', member, title, detail });
  }
  const full = stores.find(({ isFull }) => isFull);
  if (full !== undefined) {
    const log = storeLog(full.number);
    const title = about(member, 'has a store that refuses new data', '有存储拒绝新数据');
    const detail = text(
      `The store with the log ${log} has the alarm NOSPACE, at all learners. Make room, then switch it off: synodctl status says how.`,
      `日志为 ${log} 的存储在所有学习者上都触发了 NOSPACE 告警。请先腾出空间再关闭告警，方法见 synodctl status。`,
    );
    found.push({ kind: 'refuses', member, title, detail });
  }
  const failure = stores.find((store) => store.failure !== '')?.failure;
  if (failure !== undefined) {
    const title = about(member, 'does not serve a store', '未提供某个存储的服务');
    found.push({ kind: 'unserved', member, title, detail: withStop(failure) });
  }
  return found;
}

function readinessFindings(member: Who, said: Said): Finding[] {
  const silent = said.role === 'acceptor' && !said.status.speaks ? [said.status.silentBecause] : [];
  const [reason] = [...silent, ...(said.status.process?.notReady ?? [])];
  if (reason === undefined) return [];
  return [{ kind: 'not-ready', member, title: about(member, 'is not ready', '未就绪'), detail: withStop(reason) }];
}
