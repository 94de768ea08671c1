/** A story as the page shows it: its row, its sentence, its lanes and its steps. */
import { isUtf8 } from 'node:buffer';
import { formatProposalId } from '../../../../shared/client/proposal-id.ts';
import { memberShort } from '../../../../shared/client/trace.ts';
import type { Traced, TraceMember } from '../../../../shared/client/trace.ts';
import { isStoreLog } from '../../../../shared/machine/stores.ts';
import { sameBallot } from '../../../../shared/paxos/ballot.ts';
import { countText, showText } from '../../../../shared/ops/text.ts';
import { stepName, stepOf } from '../../../../shared/ops/trace/words.ts';
import type { StepKind } from '../../../../shared/ops/trace/words.ts';
import { msText, sentence, text } from '../../../../shared/ops/language.ts';
import type { Lane, Proposal, Row, Step } from '../../api/proposals.ts';
import type { Role, Text } from '../../api/protocol.ts';
import type { Joiner } from './joiner.ts';
import {
  eventsOf,
  find,
  idsOf,
  isPartial,
  outcomeOf,
  roleOf,
  recordOf,
  refusalOf,
  sameMember,
  tookOf,
} from './story.ts';
import type { Story } from './story.ts';
import { timelineOf } from './timeline.ts';
import type { Timed } from './timeline.ts';
import { logNameOf, memberNameOf, placeOf, toldOf } from './words.ts';

const ROLES: readonly Role[] = ['proposer', 'acceptor', 'learner'];
/** A difference of clocks below so many milliseconds is not worth a word. */
const SKEW_MS_MIN = 2;

export function inOrder<Member extends TraceMember>(members: Iterable<Member>): Member[] {
  return [...members].sort((a, b) => ROLES.indexOf(roleOf(a)) - ROLES.indexOf(roleOf(b)) || a.id - b.id);
}

/** `wanted`: `acceptor`, `acceptor-2`, or undefined for all. */
export function isOf({ role, id }: TraceMember, wanted: string | undefined): boolean {
  return wanted === undefined || wanted === role || wanted === `${role}-${id}`;
}

export function rowOf(story: Story, key: string, role?: string): Row {
  const { atMs, log } = story;
  const strip = { proposer: [] as number[], acceptor: [] as number[], learner: [] as number[] };
  for (const { event, ms } of timelineOf(eventsOf(story)).timed)
    if (isOf(event.member, role) && shapeOf(event) !== 'arrival') strip[roleOf(event.member)].push(rounded(ms));
  const about = { key, atMs, log, logName: logNameOf(log), slots: slotsOf(story), what: whatOf(story) };
  return { ...about, ...verdictOf(story), tookMs: tookOf(story), strip, isPartial: isPartial(story) };
}

export function proposalOf(story: Story, key: string, known: Joiner['members'], role?: string): Proposal {
  const timeline = timelineOf(eventsOf(story));
  const timed = timeline.timed.filter(({ event }) => isOf(event.member, role));
  // It may have steps of a member that has left since.
  const seen = timed.map(({ event: { member } }) => [memberShort(member), { ...member, isFollowed: false }] as const);
  const lanes = inOrder(new Map([...seen, ...known]).values())
    .filter((member) => isOf(member, role))
    .map(({ isFollowed, ...member }): Lane => {
      const isEmpty = !timed.some(({ event }) => sameMember(event.member, member));
      const why = isFollowed ? text('no step seen', '未见到步骤') : text('not reached now', '当前无法连接');
      return { role: roleOf(member), id: member.id, remark: isEmpty ? why : undefined };
    });
  const caveats = timeline.moved.filter(({ ms }) => Math.abs(ms) >= SKEW_MS_MIN).map(skewOf);
  if (isPartial(story))
    caveats.unshift(
      text(
        'Steps may be missing: the console did not get every event. A missing mark is not a lost message.',
        '步骤可能不全：控制台没有收到全部事件。缺少标记并不表示消息丢失。',
      ),
    );
  const ids = [...new Set(idsOf(story).map((id) => formatProposalId(id)))];
  const steps = timed.map((each, at) => drawn(each, timed.slice(0, at), lanes));
  return { row: rowOf(story, key, role), sentence: sentenceOf(story), caveats, lanes, steps, ids };
}

function skewOf({ member, ms }: { member: TraceMember; ms: number }): Text {
  const [who, by] = [memberNameOf(member), msText(Math.abs(ms))];
  return sentence(
    `the clock of ${who.en} is about ${by} ${ms > 0 ? 'behind' : 'ahead'}; its lane is moved by that`,
    `${who.zh}的时钟${ms > 0 ? '慢' : '快'}了约 ${by}，它的泳道已相应平移`,
  );
}

function drawn({ event, ms, sent }: Timed, earlier: readonly Timed[], lanes: readonly Lane[]): Step {
  const kind = stepOf(event) as StepKind;
  const shape = shapeOf(event);
  const before = earlier.findLast(
    (each) => sameMember(each.event.member, event.member) && (shape === 'arrival' || shapeOf(each.event) !== 'arrival'),
  );
  const from = earlier.findIndex((each) => each.event === sent);
  return {
    lane: lanes.findIndex((lane) => sameMember(lane, event.member)),
    name: stepName(kind),
    told: toldOf(kind, event),
    shape,
    ms: rounded(ms),
    afterMs: before === undefined ? undefined : rounded(ms - before.ms),
    from: from < 0 ? undefined : from,
  };
}

function shapeOf(event: Traced): Step['shape'] {
  const kind = stepOf(event);
  if (event.kind === 'received')
    return kind === 'accept' || kind === 'prepare' || kind === 'ask' || kind === 'forward' ? 'step' : 'arrival';
  if (kind === 'reject' || kind === 'collision' || event.word === 'refused') return 'trouble';
  if (kind === 'chosen' || kind === 'applied' || kind === 'answered') return 'goal';
  return kind === 'fsync' ? 'disk' : 'step';
}

function rounded(ms: number): number {
  return Math.max(0, Math.round(ms * 1_000) / 1_000);
}

function slotsOf({ first, count }: Story): string {
  if (first === undefined) return '';
  return count === 1 ? String(first) : `${first}–${first + count - 1}`;
}

function has(story: Story, kind: StepKind): boolean {
  return find(story, (event) => stepOf(event) === kind) !== undefined;
}

function whatOf(story: Story): Text {
  const { count, log } = story;
  if (has(story, 'no-op')) return text('no-op', '空操作');
  if (count > 1) return text(`${count} proposals`, `${count} 个提案`);
  if (recordOf(story)?.isSession ?? find(story, ({ word }) => word === 'session') !== undefined)
    return text('opens a session', '打开会话');
  // The values of a store are not for everybody who may open the console.
  if (isStoreLog(log)) return text('a command', '一条命令');
  const values = [...story.steps.values()].flatMap(({ value }) => (value === undefined ? [] : [Buffer.from(value)]));
  const [value] = values;
  if (value === undefined) return text('a proposal', '一个提案');
  if (values.some((other) => !other.equals(value))) return text('competing values', '相互竞争的值');
  return text(isUtf8(value) ? `“${showText(value.toString())}”` : `0x${value.toString('hex', 0, 16)}`);
}

function verdictOf(story: Story): Pick<Row, 'outcome' | 'health' | 'verdict'> {
  const outcome = outcomeOf(story);
  if (outcome === 'waiting') return { outcome, health: 'warn', verdict: text('waiting', '等待中') };
  if (outcome === 'refused') return { outcome, health: 'bad', verdict: text('refused', '被拒绝') };
  if (outcome === 'chosen') {
    const verdict = has(story, 'collision') ? text('recovered', '冲突后选定') : text('chosen', '已选定');
    return { outcome, health: 'good', verdict };
  }
  if (story.isOvertaken === true) return { outcome, health: 'warn', verdict: text('overtaken', '被取代') };
  return (recordOf(story) ?? refusalOf(story)) === undefined
    ? { outcome, health: 'unknown', verdict: text('end not seen', '未见结局') }
    : { outcome, health: 'bad', verdict: text('unknown', '结果未知') };
}

function sentenceOf(story: Story): Text {
  if (story.isChosen) return chosenSentence(story);
  const [log, record, refusal] = [placeOf(story.log), recordOf(story), refusalOf(story)];
  const proposer = record?.proposer ?? find(story, ({ member }) => member.role === 'proposer')?.member.id;
  const who =
    proposer === undefined ? text('a proposer', '某个提议者') : memberNameOf({ role: 'proposer', id: proposer });
  if (story.isOvertaken === true)
    return sentence(
      `${who.en} asked for votes in slot ${slotsOf(story)} of ${log.en}, but a higher ballot took over. It was not seen to be chosen at its own ballot; other rows show what became of the slots`,
      `${who.zh}为${log.zh}的槽位 ${slotsOf(story)} 请求了投票，但被更高的编号取代。未见它以自己的编号被选定；这些槽位的结果见其他行`,
    );
  const why = record?.message ?? refusal?.why;
  if (why !== undefined) {
    const outcome = {
      none: text(', and it had no effect', '，它没有生效'),
      unknown: text(', but it may still be chosen', '，但它仍可能被选定'),
      untold: text(''),
    }[record?.outcome ?? 'untold'];
    return sentence(
      `${who.en} gave it up in ${log.en}${outcome.en}: ${why}`,
      `${who.zh}在${log.zh}中放弃了它${outcome.zh}：${why}`,
    );
  }
  if (isPartial(story))
    return sentence(
      `it was proposed in ${log.en}, and the console did not see what became of it`,
      `它被提议到${log.zh}，控制台没有看到它的结局`,
    );
  if (story.first === undefined)
    return sentence(
      `${who.en} took it for ${log.en}, and no leader was seen to give it a slot`,
      `${who.zh}收到了这个发往${log.zh}的提案，尚未见到领导者给它分配槽位`,
    );
  const votes = votersOf(story);
  return sentence(
    `${who.en} asked for votes in slot ${slotsOf(story)} of ${log.en}, and it waits for a quorum, with ${countText(votes, 'vote')} seen`,
    `${who.zh}为${log.zh}的槽位 ${slotsOf(story)} 请求了投票，已见到 ${votes} 票，仍在等待法定人数`,
  );
}

/** The acceptors that were seen to vote at the ballot that was chosen, or else at the last one. */
function votersOf(story: Story): number {
  const events = [...story.steps.values()];
  const { ballot } =
    find(story, ({ kind }) => kind === 'chosen') ?? events.findLast(({ message }) => message === 'accept') ?? {};
  const votes = events.filter(
    (event) => stepOf(event) === 'vote' && ballot !== undefined && sameBallot(event.ballot ?? ballot, ballot),
  );
  return new Set(votes.map((event) => memberShort(event.kind === 'received' ? event.peer : event.member))).size;
}

function chosenSentence(story: Story): Text {
  const [log, slots, took] = [placeOf(story.log), slotsOf(story), tookOf(story)];
  const isOne = story.count === 1;
  const subject = has(story, 'no-op')
    ? text('a no-op was', '空操作')
    : text(isOne ? 'it was' : `${story.count} proposals were`, isOne ? '它' : `${story.count} 个提案`);
  const cause = detourOf(story);
  const parts = [
    text(
      `${cause.en}${subject.en} chosen in slot${isOne ? '' : 's'} ${slots} of ${log.en}`,
      `${cause.zh}${subject.zh}在${log.zh}的槽位 ${slots} 被选定`,
    ),
  ];
  // Counts of steps would be too low where events are missing.
  const votes = isPartial(story) ? 0 : votersOf(story);
  const applied = isPartial(story) ? 0 : eventsOf(story).filter(({ kind }) => kind === 'applied').length;
  if (votes > 0) parts.push(text(` with ${countText(votes, 'vote')}`, `，得到 ${votes} 票`));
  if (applied > 0) parts.push(text(`, applied by ${countText(applied, 'learner')}`, `，已由 ${applied} 个学习者应用`));
  if (took !== undefined) parts.push(text(`, and answered after ${msText(took)}`, `，${msText(took)} 后得到答复`));
  if (story.records.some(({ othersValue }) => othersValue)) parts.push(text('; another value lost', '；另一个值落选'));
  return sentence(parts.map(({ en }) => en).join(''), parts.map(({ zh }) => zh).join(''));
}

/** What made its way longer than usual. */
function detourOf(story: Story): Text {
  if (has(story, 'collision')) return text('after a collision, ', '发生冲突之后，');
  const leader = eventsOf(story).findLast(({ kind }) => kind === 'leader');
  if (leader !== undefined)
    return text(
      `after ${memberNameOf(leader.member).en} became the leader, `,
      `${memberNameOf(leader.member).zh}成为领导者之后，`,
    );
  const reject = find(story, ({ kind, message }) => kind === 'sent' && message === 'reject');
  if (reject !== undefined)
    return text(
      `despite a reject by ${memberNameOf(reject.member).en}, `,
      `尽管${memberNameOf(reject.member).zh}拒绝过，`,
    );
  const forward = find(story, ({ kind, message }) => kind === 'sent' && message === 'forward');
  if (forward?.peer === undefined) return text('');
  const [from, to] = [memberNameOf(forward.member), memberNameOf(forward.peer)];
  return text(`passed by ${from.en} to ${to.en}, `, `经${from.zh}转发给${to.zh}，`);
}
