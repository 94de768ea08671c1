/** What is wrong with single members, by their own word or by their silence. */
import type { Member, Said } from '../../../../shared/view/member.ts';
import { bytesText } from '../../../../shared/view/text.ts';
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
  full: { health: 'bad', word: text('full', '已写满'), afterMs: 0 },
  stopped: { health: 'bad', word: text('log stopped', '日志已停止'), afterMs: 0 },
  // A member that hangs looks cut off until the console's request to it has run out of time.
  cut: { health: 'bad', word: text('link cut', '链路中断'), afterMs: 4_000 },
  leaderless: { health: 'bad', word: text('no leader', '没有领导者'), afterMs: 1_500 },
  'slow-disk': { health: 'warn', word: text('slow disk', '磁盘慢'), afterMs: 1_000 },
  'slow-link': { health: 'warn', word: text('slow link', '链路慢'), afterMs: 2_000 },
  lag: { health: 'warn', word: text('lags', '落后'), afterMs: 0 },
  'not-ready': { health: 'warn', word: text('not ready', '未就绪'), afterMs: 0 },
};

/** The findings that have lasted, the worst first. */
export function troublesOf(findings: readonly Finding[], lasting: Pick<Lasting, 'since' | 'hasLasted'>): Trouble[] {
  const order = Object.keys(KINDS);
  return findings
    .map(({ forMs, ...finding }): Trouble => {
      const { kind, member } = finding;
      const key = `${kind} ${keyOf(member)}`;
      return { ...finding, key, health: KINDS[kind].health, ...lasting.since(key, forMs) };
    })
    .filter((trouble) => lasting.hasLasted(trouble, KINDS[trouble.kind].afterMs))
    .sort((a, b) => order.indexOf(a.kind) - order.indexOf(b.kind));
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
    return [...found, ...readinessFindings(member, said)];
  }
  if (absent === 'not asked') return [];
  const heardAt = hearings.flatMap(({ from, sinceMs }) => (isSame(from, member) ? (sinceMs ?? []) : []));
  return [
    {
      kind: 'down',
      member,
      forMs: heardAt.length === 0 ? undefined : nowMs - Math.max(...heardAt),
      title: about(member, 'does not answer', '没有应答'),
      detail: sentence(said.includes(place.address) ? said : `${place.address}: ${said}`),
    },
  ];
}

/** What a member said, with a full stop: a link follows it. */
function sentence(said: string): Text {
  return text(quoted(said).replace(/(?<![.…])$/, '.'));
}

function diskFindings(member: Who, { status: { journal } }: Said & { role: 'acceptor' }): Finding[] {
  if (journal === undefined) return [];
  const found: Finding[] = [];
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
  if (ms >= SLOW_SYNC_MS) {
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
  return [{ kind: 'stopped', member, title, detail: sentence(first.reason) }];
}

function readinessFindings(member: Who, said: Said): Finding[] {
  const silent = said.role === 'acceptor' && !said.status.speaks ? [said.status.silentBecause] : [];
  const [reason] = [...silent, ...(said.status.process?.notReady ?? [])];
  if (reason === undefined) return [];
  return [{ kind: 'not-ready', member, title: about(member, 'is not ready', '未就绪'), detail: sentence(reason) }];
}
