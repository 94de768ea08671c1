/** Who hears whom, and whom a silence or a delay is to be blamed on. */
import { isHeard, linkOf } from '../../../../shared/ops/hearing.ts';
import type { Member } from '../../../../shared/ops/member.ts';
import type { Link } from '../../../../shared/wire/gen/synod/v1/common.ts';
import { keyOf } from '../../api/overview.ts';
import type { Hearing, Who } from '../../api/overview.ts';
import { text } from '../route.ts';
import { isPending } from './asker.ts';
import type { Finding } from './findings.ts';
import { about, isSame, msText, nameOf } from './words.ts';

/** A link counts as slow if a round trip takes this long. Milliseconds. */
const SLOW_MS = 100;

export function whoOf({ place: { role }, id }: Member): Who {
  return { role, id };
}

/** Acceptors talk to one another only while one starts, or the configuration changes. */
export function talk(from: Who, to: Who): boolean {
  return !isSame(from, to) && (from.role !== 'acceptor' || to.role !== 'acceptor');
}

export function hearingsOf(members: readonly Member[], nowMs: number): Hearing[] {
  return members.flatMap((from) =>
    members.flatMap((to) => (talk(whoOf(from), whoOf(to)) ? hearingOf(from, to, nowMs) : [])),
  );
}

function linkAt({ said }: Member, { place, id }: Member): (Link & { isHeard: boolean }) | undefined {
  if (typeof said === 'string') return undefined;
  const link = linkOf(said, place.role, id);
  return link && { ...link, isHeard: isHeard(said, link) };
}

function hearingOf(speaker: Member, hearer: Member, nowMs: number): Hearing {
  const pair = { from: whoOf(speaker), to: whoOf(hearer) };
  if (typeof hearer.said === 'string') return { ...pair, state: 'unknown' };
  const back = linkAt(speaker, hearer);
  // A learner keeps no record of proposers. If one gets its answers, the questions arrive.
  const isAsked = pair.from.role === 'proposer' && pair.to.role === 'learner';
  const link = isAsked ? back : linkAt(hearer, speaker);
  // An acceptor lists only those that have a stream to it. One in another language may list nobody, and still answer.
  const lacksStream = pair.to.role === 'acceptor' && back?.isHeard !== true && !isPending(speaker);
  if (link === undefined) return { ...pair, state: lacksStream ? 'silent' : 'unknown' };
  if (!link.isHeard) {
    if (isAsked) return { ...pair, state: 'unknown' };
    return { ...pair, state: 'silent', ...(link.heardMsAgo !== undefined && { sinceMs: nowMs - link.heardMsAgo }) };
  }
  const us = link.roundTripUs ?? back?.roundTripUs;
  // The last round trip says nothing of a link that has been cut since.
  if (us === undefined || back?.isHeard === false) return { ...pair, state: 'heard' };
  return { ...pair, state: us >= SLOW_MS * 1_000 ? 'slow' : 'heard', roundTripMs: us / 1_000 };
}

interface Blamed {
  readonly member: Who;
  readonly hearings: readonly Hearing[];
}

/** Few members that explain all these: again and again the one that is part of most. Of two, the one that does not hear. */
function blame(hearings: readonly Hearing[]): Blamed[] {
  const blamed: Blamed[] = [];
  for (let left = hearings; ;) {
    const by = new Map<string, { member: Who; hearings: Hearing[] }>();
    for (const end of ['to', 'from'] as const)
      for (const hearing of left) {
        const entry = by.get(keyOf(hearing[end])) ?? { member: hearing[end], hearings: [] };
        by.set(keyOf(hearing[end]), entry);
        entry.hearings.push(hearing);
      }
    const [most] = [...by.values()].sort((a, b) => b.hearings.length - a.hearings.length);
    if (most === undefined) return blamed;
    blamed.push(most);
    left = left.filter((hearing) => !most.hearings.includes(hearing));
  }
}

function othersOf({ member, hearings }: Blamed): Who[] {
  const others = hearings.map(({ from, to }) => (isSame(from, member) ? to : from));
  return [...new Map(others.map((other) => [keyOf(other), other])).values()];
}

/** `away`: members whose silence has another explanation. */
export function linkFindings(all: readonly Hearing[], away: readonly Who[], nowMs: number): Finding[] {
  const hearings = all.filter(({ from, to }) => !away.some((each) => isSame(from, each) || isSame(to, each)));
  return [
    ...blame(hearings.filter(({ state }) => state === 'silent')).map((blamed) => cutFinding(blamed, all, nowMs)),
    ...blame(hearings.filter(({ state }) => state === 'slow')).map(slowFinding),
  ];
}

function cutFinding(blamed: Blamed, all: readonly Hearing[], nowMs: number): Finding {
  const { member, hearings } = blamed;
  const others = nameOf(...othersOf(blamed));
  const isDeaf = hearings.every(({ to }) => isSame(to, member));
  const isMute = hearings.every(({ from }) => isSame(from, member));
  const isOneWay = hearings.every(({ from, to }) =>
    all.some((back) => isSame(back.from, to) && isSame(back.to, from) && ['heard', 'slow'].includes(back.state)),
  );
  const times = hearings.flatMap(({ sinceMs }) => sinceMs ?? []);
  const deaf = about(member, `does not hear ${others.en}`, `听不到${others.zh}`);
  const mute = about(member, `is not heard by ${others.en}`, `的消息到不了${others.zh}`);
  return {
    kind: 'cut',
    member,
    forMs: times.length === 0 ? undefined : nowMs - Math.max(...times),
    title: isDeaf ? deaf : isMute ? mute : about(member, `is cut off from ${others.en}`, `与${others.zh} 失去联系`),
    detail: isOneWay
      ? text('A one-way cut: messages in the other direction arrive.', '单向中断：反方向的消息仍能到达。')
      : text('They run, but messages between them do not arrive.', '它们都在运行，但彼此之间的消息无法到达。'),
  };
}

function slowFinding(blamed: Blamed): Finding {
  const others = nameOf(...othersOf(blamed));
  const time = msText(Math.max(...blamed.hearings.map(({ roundTripMs }) => roundTripMs ?? 0)));
  return {
    kind: 'slow-link',
    member: blamed.member,
    title: about(blamed.member, `has a slow link to ${others.en}`, `到${others.zh} 的链路很慢`),
    detail: text(
      `A round trip takes up to ${time}: the network is slow, or a process is overloaded.`,
      `一次往返最多需要 ${time}：网络慢，或者进程过载。`,
    ),
  };
}
