/** Converts parts of a diagnosis to the page's types. Used for both live clusters and recordings. */
import { RESERVED_LOG_PREFIX } from '#shared/base/limits.ts';
import { ACCESS_WORDS } from '#shared/ops/diagnosis/access.ts';
import { isAboutBackup } from '#shared/ops/diagnosis/backup.ts';
import type { Diagnosis } from '#shared/ops/diagnosis/diagnose.ts';
import type { Finding, Reason } from '#shared/ops/diagnosis/findings.ts';
import type { LinkState as Heard } from '#shared/ops/diagnosis/links.ts';
import type { LogState } from '#shared/ops/diagnosis/logs.ts';
import { render, votesText } from '#shared/ops/diagnosis/render.ts';
import type { Words } from '#shared/ops/diagnosis/render.ts';
import {
  capitalize,
  inBoth,
  joinTexts,
  nameOf,
  paragraph,
  quoted,
  ROLE_ORDER,
  sentence,
  verbatim,
} from '#shared/ops/language.ts';
import { isSame, ofRole } from '#shared/ops/member.ts';
import { keyOf } from '../../api/overview.ts';
import type {
  Backup,
  LinkState,
  LogLine,
  Overview,
  Quorum,
  Since,
  ListHead,
  Trouble,
  Verdict,
  Who,
} from '../../api/overview.ts';
import type { Health, Text } from '../../api/protocol.ts';
import { text } from '../language.ts';

export const SHOWN = { troubles: 6, logs: 12, waits: 8, spans: 5, stores: 20 } as const;
export const NOTHING = verbatim('');
export const NO_ANSWER = text('no answer yet');

export function firstOf<T>(all: readonly T[], max: number, total = all.length): ListHead<T> {
  return { shown: all.slice(0, max), total };
}

/** Shortens the list of problems to what a page shows. The server keeps the full list. */
export function forPage(overview: Overview): Overview {
  return { ...overview, troubles: firstOf(overview.troubles.shown, SHOWN.troubles) };
}

export function byRoleAndId(a: Who, b: Who): number {
  return ROLE_ORDER.indexOf(a.role) - ROLE_ORDER.indexOf(b.role) || a.id - b.id;
}

export function renderPart(finding: Finding<Reason>, part: keyof Words): Text {
  return inBoth((language) => render(finding, language)[part]);
}

/** Formats a finding as a paragraph: its title as a sentence, followed by its advice. */
export function describeFinding(finding: Finding<Reason>): Text {
  return paragraph(titleAsSentence(finding), renderPart(finding, 'advice'));
}

function titleAsSentence(finding: Finding<Reason>): Text {
  return sentence(renderPart(finding, 'title'));
}

/** Returns an identifier that stays the same while the finding lasts. */
export function findingKey({ reason, member }: Finding): string {
  return [reason.code, member && keyOf(member), 'learner' in reason && reason.learner].filter(Boolean).join(' ');
}

export function troubleOf(finding: Finding, since: Since): Trouble {
  const { reason, severity, member } = finding;
  const response = quoted(render(finding, 'en').quote);
  const isOfLog = reason.code === 'leader-lost' || reason.code === 'not-elected';
  return {
    key: findingKey(finding),
    kind: reason.code,
    health: severity === 'error' ? 'bad' : 'warn',
    member,
    log: isOfLog ? reason.logs[0] : undefined,
    label: renderPart(finding, 'label'),
    title: renderPart(finding, 'title'),
    quote: response.replace(/(?<=[^.…])$/, '.'),
    detail: renderPart(finding, 'advice'),
    ...since,
  };
}

/**
 * Returns a member's worst problem. Problems of a log are skipped, because the proposer that they name may be healthy.
 */
export function worstOf(member: Who, troubles: readonly Trouble[]): Trouble | undefined {
  return troubles.find((trouble) => trouble.log === undefined && isSame(trouble.member, member));
}

export function lagOf(member: Who, { findings }: Diagnosis): Extract<Reason, { code: 'lag' }> | undefined {
  return findings.flatMap(({ reason, member: who }) => (reason.code === 'lag' && isSame(who, member) ? reason : []))[0];
}

export function backupOf({ backup, findings }: Diagnosis): Backup | undefined {
  const problems = findings.filter(isAboutBackup).map((finding) => ({
    title: titleAsSentence(finding),
    quote: quoted(render(finding, 'en').quote),
    isWarning: finding.severity !== 'info',
  }));
  if (backup === undefined && problems.length === 0) return undefined;
  const { target = '', ageMs = 0, bytes = 0, spans = [] } = backup ?? {};
  const health = problems.some(({ isWarning }) => isWarning) ? 'warn' : 'good';
  return { health, problems, target: quoted(target), ageMs, bytes, spans: firstOf(spans.toReversed(), SHOWN.spans) };
}

export function hearingOf({ forMs, ...hearing }: Heard, atMs: number): LinkState {
  return forMs === undefined ? hearing : { ...hearing, sinceMs: atMs - forMs };
}

/**
 * Builds the banner: what clients can do, and why. It never includes a member's English message, so it is fully
 * translated.
 */
export function bannerOf(
  { access, canDecide, verdict, findings }: Diagnosis,
  quorum: Quorum,
  troubles: readonly Trouble[],
): Verdict {
  const { code } = verdict.reason;
  if (code === 'pending') {
    const title = text('Checking whether clients can read and write');
    return { health: 'unknown', canDecide, title, why: describeFinding(verdict) };
  }
  // These findings are not caused by a particular member, so they are not in `troubles`.
  const caveats = findings.filter(
    ({ reason }) => reason.code === 'not-asked' || reason.code === 'learners-partitioned',
  );
  const isOk = code === 'ok';
  const only = troubles.length === 1 ? troubles[0] : undefined;
  const rest = isOk ? summarize(troubles) : renderPart(verdict, 'label');
  const link = isOk ? text(', but ') : text(': ');
  const faults = isOk ? [] : findings.filter(({ reason }) => reason.code === 'faults-injected');
  const isWell = rest === undefined && caveats.length === 0;
  return {
    health: canDecide === null ? 'unknown' : canDecide ? (isWell ? 'good' : 'warn') : 'bad',
    canDecide,
    title: capitalize(rest === undefined ? ACCESS_WORDS[access] : joinTexts([ACCESS_WORDS[access], rest], link)),
    why: paragraph(
      isOk ? quorum.words : describeFinding(verdict),
      ...caveats.map(describeFinding),
      ...faults.map(titleAsSentence),
      // If the only problem concerns no member (an old backup, for example), give its advice instead of a member to
      // look at.
      isOk && only !== undefined && only.member === undefined ? only.detail : lookAt(troubles),
    ),
  };
}

function summarize(troubles: readonly Trouble[]): Text | undefined {
  const { length } = troubles;
  return length > 1 ? text('there are {length} problems', { length }) : troubles[0]?.title;
}

/**
 * Builds a "look at …" sentence from the first kind of problem that names members. Later kinds are often just its
 * effects.
 */
function lookAt(troubles: readonly Trouble[]): Text {
  const firstKind = troubles.find(({ member }) => member !== undefined)?.kind;
  const first = troubles.flatMap(({ kind, member }) => (kind === firstKind ? (member ?? []) : []));
  const names = nameOf(...new Map(first.map((member) => [keyOf(member), member])).values());
  return first.length === 0 ? NOTHING : sentence(text('look at {names}', { names }));
}

export function quorumOf({ voters, members, verdict }: Diagnosis): Quorum {
  const { votes } = voters;
  if (ofRole('acceptor', members).some(({ isPending }) => isPending))
    return { health: 'unknown', ...votes, words: describeFinding(verdict) };
  if (voters.quorum === undefined) {
    const words = text('The members do not agree on a quorum system.');
    return { health: 'unknown', ...votes, words };
  }
  const isQuorum = voters.canChoose(voters.voting);
  const [fewest] = voters.proposers
    .map(({ id, voting }) => ({ id, count: voting.length }))
    .filter(({ count }) => count < votes.voting)
    .sort((a, b) => a.count - b.count)
    .map(({ id, count }) => sentence(text('proposer {id} reaches {count} of them', { id, count })));
  const health = !isQuorum ? 'bad' : votes.voting === votes.acceptors ? 'good' : 'warn';
  return { health, ...votes, words: paragraph(sentence(votesText(votes, isQuorum)), fewest ?? NOTHING) };
}

export const LOG_STATES: Readonly<Record<LogState, readonly [Health, Text]>> = {
  led: ['good', NOTHING],
  idle: ['unknown', text('none needed now')],
  'fast-open': ['unknown', text('open for fast votes')],
  pending: ['unknown', NO_ANSWER],
  unlearned: ['unknown', text('ended, or not learned')],
  'no-learner': ['warn', text('no learner')],
  'no-session-table': ['bad', text('no learner')],
  'no-quorum': ['bad', text('no quorum|in the overview')],
  'no-room': ['bad', text('no room')],
  'no-leader': ['bad', text('no leader')],
};

type NamedLog = Pick<LogLine, 'log' | 'store'>;

/** Compares logs by name, with stores first and Synod's internal logs last. */
export function byKindAndName(a: NamedLog, b: NamedLog): number {
  const rank = ({ log, store }: NamedLog): number =>
    store !== undefined ? 0 : log.startsWith(RESERVED_LOG_PREFIX) ? 2 : 1;
  return rank(a) - rank(b) || ((a.store ?? a.log) < (b.store ?? b.log) ? -1 : 1);
}

/** Sorts logs with stores first. Within the stores and within the other logs, the least healthy come first. */
export function sortedLines(lines: readonly LogLine[]): LogLine[] {
  const rank = ({ health, store }: LogLine): number =>
    ['bad', 'warn', 'good', 'unknown'].indexOf(health) + (store === undefined ? 4 : 0);
  return lines.toSorted((a, b) => rank(a) - rank(b) || byKindAndName(a, b));
}

export function countStores(logs: readonly NamedLog[]): number {
  return logs.filter(({ store }) => store !== undefined).length;
}

export function tookOver(before: number | undefined): Text {
  return before === undefined ? NOTHING : text('took over from proposer {before}', { before });
}
