/** Previews and makes a change of the acceptors (R17), with the code of `synodctl acceptor`. */
import { SynodError } from '../../../../shared/base/errors.ts';
import { DEFAULT_TIMING } from '../../../../shared/base/timing.ts';
import { recommendedLearners } from '../../../../shared/paxos/quorum/losses.ts';
import { idsOf, quorumOf } from '../../../../shared/membership/configuration.ts';
import type { Configuration } from '../../../../shared/membership/configuration.ts';
import { changeText, differencesOf } from '../../../../shared/membership/differences.ts';
import type { Difference } from '../../../../shared/membership/differences.ts';
import type { Acceptors, Plan, Wish } from '../../../../shared/ops/configuration/acceptors.ts';
import { examinePlan } from '../../../../shared/ops/configuration/examine.ts';
import { acceptorsOf, withLocalAddresses } from '../../../../shared/ops/configuration/operator.ts';
import {
  cutOffThen,
  survivableMachineLosses,
  nonVotingBefore,
  nonVotingAfter,
  risksOf,
} from '../../../../shared/ops/configuration/words.ts';
import type { Remark, Risk } from '../../../../shared/ops/configuration/words.ts';
import type { Reach } from '../../../../shared/ops/reach.ts';
import type { ChangePreview, ChangeWish, Previewed, Side } from '../../api/members.ts';
import type { Told } from '../../api/protocol.ts';
import type { Setting } from '../route.ts';
import { verdict } from './quorums.ts';
import { shellText } from '../../../../shared/ops/text.ts';
import { text } from '../../../../shared/ops/language.ts';

/** `synodctl` makes a change with one of these only with --force. */
const FORCED: readonly Risk[] = ['stops', 'unlearned', 'unreached'];
const GRAVE: readonly Risk[] = ['noQuorumNow', 'noQuorumThen', ...FORCED];

export async function previewChange(setting: Setting, wish: ChangeWish, signal: AbortSignal): Promise<ChangePreview> {
  const reach = await setting.reach();
  const plan = await planOf(operated(reach, setting, signal), reach, wish);
  return previewOf(await examine(plan, reach, setting), wish);
}

/** Resolves with the number of the new configuration once it is agreed. It goes on if the page is closed. */
export async function makeChange(setting: Setting, wish: ChangeWish, previewed: Previewed): Promise<number> {
  const reach = await setting.reach();
  const acceptors = operated(
    reach,
    setting,
    // For a whole change, which may have to wait for the one before.
    AbortSignal.any([
      setting.stopping,
      AbortSignal.timeout(Math.max(2 * DEFAULT_TIMING.idleMs, 2 * setting.patienceMs)),
    ]),
  );
  const { present, history } = await acceptors.look();
  if (present.id !== previewed.present)
    throw new SynodError(
      'ABORTED',
      `the configuration has changed since the preview: it is number ${present.number} now (${changeText(history, present)}). Preview the change again`,
    );
  const plan = await planOf(acceptors, reach, wish);
  // This id covers the configuration before and every disk. The acceptors refuse a successor of any but the current configuration.
  if (plan.successor.id !== previewed.successor)
    throw new SynodError(
      'ABORTED',
      'the change is no longer the one that was previewed: a disk or the configuration differs. Preview it again',
    );
  const { risks = [] } = previewOf(await examine(plan, reach, setting), wish).previewed;
  // "Weaker" is told only while nothing worse is.
  if (risks.some((kind) => kind !== 'weaker' && previewed.risks?.includes(kind) === false))
    throw new SynodError('ABORTED', 'the change has a risk that its preview did not show: preview it again');
  return (await acceptors.change(plan)).number;
}

export function previewOf(plan: Plan, wish: ChangeWish): ChangePreview {
  const { present, successor } = plan;
  const risks = risksOf(plan);
  return {
    changes: differencesOf(present, successor).map((each) =>
      text(sentence(each.text), differenceInChinese(each, plan)),
    ),
    risks: risks.map((each) =>
      verdict(GRAVE.includes(each.kind) ? 'bad' : 'warn', sentence(each.text), riskInChinese(each, plan)),
    ),
    before: sideOf(plan, present, nonVotingBefore(plan)),
    after: sideOf(plan, successor, nonVotingAfter(plan)),
    command: commandOf(wish) + (risks.some(({ kind }) => FORCED.includes(kind)) ? ' --force' : ''),
    previewed: { present: present.id, successor: successor.id, risks: risks.map(({ kind }) => kind) },
  };
}

/** `timeoutMs` of the console's reach is for a look, and too short for an act. */
function examine(plan: Plan, reach: Reach, setting: Setting): Promise<Plan> {
  return examinePlan(plan, { ...reach, timeoutMs: setting.patienceMs });
}

function operated(reach: Reach, setting: Setting, signal: AbortSignal): Acceptors {
  return acceptorsOf({ ...reach, timeoutMs: setting.patienceMs }, signal);
}

async function planOf(acceptors: Acceptors, reach: Reach, wish: ChangeWish): Promise<Plan> {
  const plan = await acceptors
    .plan(await withLocalAddresses(wishOf(wish), acceptors, reach))
    .catch((error: unknown) => {
      if (reach.tls === undefined || !(error instanceof SynodError) || error.code !== 'PERMISSION_DENIED') throw error;
      const advice = "Start the console with an operator's certificate in SYNOD_TLS_CERT and SYNOD_TLS_KEY";
      throw new SynodError(error.code, `${error.message}. ${advice}`, 'none', error);
    });
  if ('successor' in plan) return plan;
  const again =
    wish.verb === 'replace'
      ? '. To replace a disk once more, start its acceptor with an empty data directory first'
      : '';
  throw new SynodError('ALREADY_EXISTS', `that was the last change: configuration ${plan.number}${again}`);
}

function wishOf({ verb, id = 0, address, quorum }: ChangeWish): Wish {
  if (verb === 'quorum') return { quorum };
  return verb === 'remove' ? { remove: [id], quorum } : { [verb]: [{ acceptor: id, address }], quorum };
}

function commandOf({ verb, id = 0, address, quorum }: ChangeWish): string {
  if (verb === 'quorum') return `synodctl quorum set ${shellText(quorum ?? '')}`;
  const flag = (name: string, value?: string): string => (value === undefined ? '' : ` --${name} ${shellText(value)}`);
  return `synodctl acceptor ${verb} ${id}${flag('address', address)}${flag('quorum', quorum)}`;
}

function sideOf(plan: Plan, configuration: Configuration, out: readonly number[]): Side {
  const { number, quorum } = configuration;
  const survives = lossVerdict(survivableMachineLosses(plan, configuration));
  const survivesNow = lossVerdict(survivableMachineLosses(plan, configuration, out));
  return { number, acceptors: idsOf(configuration), quorum, survives, survivesNow };
}

function lossVerdict(losses: number): Told {
  if (losses < 0) return verdict('bad', 'no quorum', '没有法定人数');
  if (losses === 0) return verdict('warn', 'not every loss', '并非任意一个');
  return verdict('good', `any ${losses} ${losses === 1 ? 'loss' : 'losses'}`, `任意 ${losses} 个`);
}

function sentence(words: string): string {
  return `${words.charAt(0).toUpperCase()}${words.slice(1)}${words.endsWith('.') ? '' : '.'}`;
}

function differenceInChinese({ kind, acceptor: id = 0 }: Remark<Difference>, { present, successor }: Plan): string {
  const [old, next] = [present, successor].map(({ members }) => members.find(({ acceptor }) => acceptor === id));
  const [was, disk, address] = [old?.disk ?? '', next?.disk ?? '', next?.address ?? ''];
  return {
    leaves: `接受者 ${id} 连同磁盘 ${was} 退出。`,
    joins: `接受者 ${id} 在 ${address} 加入，磁盘为 ${disk}。`,
    disk: `接受者 ${id} 在 ${address} 改用磁盘 ${disk}；磁盘 ${was} 永不再计入。`,
    moves: `接受者 ${id} 从 ${old?.address ?? ''} 迁到 ${address}。`,
    quorum: `法定人数系统由 ${present.quorum} 变为 ${successor.quorum}。`,
  }[kind];
}

function riskInChinese({ kind, acceptor = 0 }: Remark<Risk>, plan: Plan): string {
  return {
    unreached: `有提议者或学习者联系不到接受者 ${acceptor}。变更之后联系不到法定人数的角色将无法工作。请先开放网络。`,
    unchecked: '部分提议者或学习者没有说明能否联系到新的接受者。',
    stops: `此变更会使集群停止：接受者 ${cutOffThen(plan).join('、')} 现在无法投票，而变更之后其余接受者不构成法定人数。`,
    full: `接受者 ${acceptor} 的磁盘已满：没有空间存放新的磁盘日志，在腾出空间之前不会投票。请先腾出空间。`,
    noLearner: '被询问的接受者没有连着学习者。新的领导者需要学习者，所以变更之后，在有学习者运行之前日志不接收值。',
    noQuorumNow: '应答的现有接受者太少，无法就变更达成一致。见 docs/run/backup.md#after-losing-a-majority。',
    noQuorumThen: '变更之后能参与的接受者太少，所以变更会被拒绝。',
    unlearned: '变更之后，应答的提议者和学习者共同听到的接受者不构成法定人数，所以什么都无法学到。',
    fewLearners: `这些接受者需要 ${recommendedLearners(quorumOf(plan.successor))} 个学习者，才能在容忍更多失效的同时，在一个学习者停机时继续裁剪。请增加学习者。`,
    fewCopies: '只有部分学习者正在运行并持有全部已裁剪的值。其余学习者追上之后，集群才能容忍更多失效。',
    noReserve: '变更之后，再失去一个接受者就可能使集群停止。',
    weaker: '变更之后，集群能容忍的失效更少。',
    noGain: '集群的接受者增多，但能容忍的失效并不增多。',
  }[kind];
}
