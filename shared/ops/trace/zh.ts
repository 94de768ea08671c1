/**
 * The Chinese text of chart rows, for the console's tours. A row is the event's name followed by its ballot, slots and
 * value, so this catalogue is keyed by kind of event and not by English text.
 */
import type { Traced, TracedVotes } from '#shared/client/trace.ts';
import type { TraceKind, TraceMessage } from '#shared/wire/codec/trace.ts';
import { reasonOf, shortBallot, valueText } from './words.ts';

const NAMES: Readonly<Record<Exclude<TraceKind, 'sent' | 'received'> | TraceMessage, string>> = {
  proposed: '收到提案',
  answered: '答复已选定',
  campaign: '竞选',
  leader: '不再领导',
  quorum: '未达到法定人数',
  chosen: '已选定',
  'no-op': '用空操作填补',
  reproposed: '重提发现的值',
  unfound: '未发现值',
  promised: '已承诺',
  voted: '已投票',
  rejected: '已拒绝',
  synced: '已落盘',
  trimmed: '丢弃旧的投票',
  learned: '已获知',
  applied: '已应用',
  revision: '存储已执行命令',
  gap: '请求缺少的值',
  opened: '已开放快速投票',
  closed: '结束快速投票',
  collision: '发现冲突',
  recovering: '恢复',
  left: '把快速提案交给领导者',
  peer: '其他成员的状态改变',
  pause: '停顿',
  ask: '询问能否承诺',
  'would-promise': '愿意承诺',
  prepare: '准备',
  promise: '承诺',
  reject: '拒绝',
  accept: '请求投票',
  accepted: '投票',
  votes: '告知投票',
  forward: '转发',
  forwarded: '答复转发',
  'take-over': '请求接管',
  resign: '辞去领导',
  finish: '请求完成',
  fetch: '索取投票',
  tell: '告知进度',
  alive: '仍在运行',
  heartbeat: '心跳',
  any: '请求开放快速投票',
};

/** Names that replace those of `NAMES`, keyed by the event's kind and its `word`. */
const VARIANTS = new Map([
  ['proposed session', '打开会话'],
  ['proposed fast', '收到快速提案'],
  ['answered refused', '答复已拒绝'],
  ['leader taken', '开始领导'],
  ['quorum reached', '得到法定人数的承诺'],
]);

export function describeInChinese(event: Traced): string {
  const name = event.kind === 'sent' || event.kind === 'received' ? event.message : event.kind;
  const head = `${VARIANTS.get(`${name} ${event.word}`) ?? NAMES[name]} ${factsOf(event)}`.trim();
  if (name === 'reject' || name === 'rejected') return `${head}：${reasonOf(event).zh}`;
  if (name !== 'promise') return head;
  return [
    head,
    ...(event.votes.length === 0 ? ['没有投过票'] : event.votes.map((each) => `投过 ${factsOf(each)}`)),
  ].join('，');
}

function factsOf({ ballot, first, count, value }: Traced | TracedVotes): string {
  const slots = first === undefined || count === 0 ? '' : `槽位 ${first}${count === 1 ? '' : `–${first + count - 1}`}`;
  return [ballot && shortBallot(ballot), slots, value && valueText(value)].filter(Boolean).join(' ');
}
