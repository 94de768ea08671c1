/** Faults by hand. It asks once; after that, a click is a fault, and a second click heals it. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { keyOf } from '../../api/overview.ts';
import type { Who } from '../../api/overview.ts';
import { FAULT_MINUTES, MEMBER_HURTS, PROBE_LOG, PROBE_SLOTS } from '../../api/play.ts';
import type { FaultLine, Hurt, MemberHurt, Playground } from '../../api/play.ts';
import { useAddress } from '../address.ts';
import { said, t } from '../language.ts';
import { Matrix } from '../overview/matrix.tsx';
import { MembersPicture } from '../overview/picture.tsx';
import { VerdictBanner } from '../overview/verdict.tsx';
import { ActButton, Confirm } from '../parts/act.tsx';
import { Await, Card } from '../parts/card.tsx';
import { attempt } from '../parts/notice.tsx';
import { Quote } from '../parts/quote.tsx';
import { Says, State, roleName } from '../parts/state.tsx';
import { request, useFeed } from '../requests.ts';
import { useSession } from '../session.ts';
import { andMore, clock, minutes } from '../units.ts';
import { Task } from './task.tsx';
import { RunningTour, Tours } from './tour.tsx';

/** The user has said yes. It holds until the page is loaded again, and no link carries it. */
let isArmed = false;

interface Hands {
  readonly play: Playground;
  readonly hurt: (hurt: Hurt) => void;
  readonly heal: (id?: string) => void;
}

export function PlaygroundView(): VNode {
  const play = useFeed('play', {});
  return (
    <>
      <h1>{t('Try to break it', '试着弄坏它')}</h1>
      <Await loaded={play}>{(value) => <Ground play={value} />}</Await>
    </>
  );
}

function Ground({ play }: { readonly play: Playground }): VNode {
  /** The click that waits for the user's yes. */
  const [asked, setAsked] = useState<Hurt | 'start'>();
  const heal = (id?: string): void => attempt(t('Heal', '修复'), request('play.heal', { id }));
  const hurt = (what: Hurt): void =>
    isArmed ? attempt(t('Inject a fault', '制造故障'), request('play.hurt', what)) : setAsked(what);
  const start = (): void => (isArmed ? attempt(t('Start', '开始'), request('play.start', {})) : setAsked('start'));
  const hands = { play, hurt, heal };
  const tools = (
    <>
      <ActButton right="faults" class={play.isProbing ? '' : 'primary'} onClick={start}>
        {play.isProbing ? t('Start over', '重新开始') : t('Start', '开始')}
      </ActButton>
      {play.isProbing && (
        <ActButton right="faults" onClick={() => attempt(t('Stop and heal', '停止并修复'), request('play.stop', {}))}>
          {t('Stop and heal', '停止并修复')}
        </ActButton>
      )}
    </>
  );
  if (play.refusal !== null)
    return (
      <>
        <p class="card" role="status">
          <State health="unknown">{said(play.refusal)}</State>
        </p>
        {play.tour !== null && <RunningTour name={play.tour} />}
        <Tours version="refused" />
      </>
    );
  return (
    <>
      <Card title={t('Your first task: what is a quorum?', '第一个任务：什么是法定人数？')} tools={tools}>
        <Task play={play} switchOf={(member) => <AcceptorSwitch hands={hands} member={member} />} />
      </Card>
      <Cluster hands={hands} />
      <div class="columns">
        <Faults hands={hands} />
        <Story story={play.story} />
      </div>
      <Tours version={play.faults.length} />
      {asked !== undefined && <Arm asked={asked} isProbing={play.isProbing} onClose={() => setAsked(undefined)} />}
    </>
  );
}

interface ArmProps {
  readonly asked: Hurt | 'start';
  readonly isProbing: boolean;
  readonly onClose: () => void;
}

function Arm({ asked, isProbing, onClose }: ArmProps): VNode {
  const name = said(useSession().name);
  const arm = async (): Promise<void> => {
    // Somebody else may be in the middle of the task.
    if (!isProbing || asked === 'start') await request('play.start', {});
    isArmed = true;
    if (asked !== 'start') await request('play.hurt', asked);
  };
  return (
    <Confirm
      title={t('Disrupt this cluster on purpose?', '要故意弄坏这个集群吗？')}
      label={t('Let me play', '让我试试')}
      run={arm}
      onClose={onClose}
    >
      <p>
        {t(
          `From now on a click here injects a real fault into ${name}, without another question. All its clients will feel it. Each fault ends by itself after ${FAULT_MINUTES} minutes.`,
          `从现在起，这里的每次点击都会在${name}上制造真实的故障，不再询问。它的所有客户端都会受影响。每个故障在 ${FAULT_MINUTES} 分钟后自行结束。`,
        )}
        {asked !== 'start' && t(' The fault that you just clicked is the first.', '你刚才点的故障是第一个。')}
      </p>
      <p>
        {t(
          `While this view is open, the console proposes a value every second to the log ${PROBE_LOG}, of which learners keep the last ${PROBE_SLOTS} slots.`,
          `此视图打开期间，控制台每秒向日志 ${PROBE_LOG} 提议一个值；学习者只保留它最后 ${PROBE_SLOTS} 个槽位。`,
        )}
      </p>
    </Confirm>
  );
}

function faultAt({ faults }: Playground, member: Who, kinds: readonly MemberHurt[]): FaultLine | undefined {
  return faults.find(({ hurt }) => kinds.some((kind) => kind === hurt?.kind && keyOf(hurt.member) === keyOf(member)));
}

function AcceptorSwitch({
  hands: { play, hurt, heal },
  member,
}: {
  readonly hands: Hands;
  readonly member: Who;
}): VNode {
  const fault = faultAt(play, member, ['isolate', 'pause', 'kill']);
  const words = fault === undefined ? t('Cut off', '切断') : t('Bring back', '接回');
  return (
    <ActButton
      right="faults"
      label={`${words} ${roleName(member.role)} ${member.id}`}
      onClick={() => (fault === undefined ? hurt({ kind: 'isolate', member }) : heal(fault.id))}
    >
      {words}
    </ActButton>
  );
}

function MemberTools({ hands: { play, hurt, heal }, member }: { readonly hands: Hands; readonly member: Who }): VNode {
  const words = {
    isolate: t('Cut off', '切断'),
    delay: t('Delay', '延迟'),
    pause: t('Pause', '暂停'),
    kill: t('Kill', '杀死'),
  };
  const kinds = MEMBER_HURTS.filter((kind) => play.hasProcesses || kind === 'isolate' || kind === 'delay');
  return (
    <div class="pl-tools">
      {kinds.map((kind) => {
        const fault = faultAt(play, member, [kind]);
        return (
          <button
            key={kind}
            type="button"
            aria-pressed={fault !== undefined}
            aria-label={`${words[kind]} ${roleName(member.role)} ${member.id}`}
            onClick={() => (fault === undefined ? hurt({ kind, member }) : heal(fault.id))}
          >
            {words[kind]}
          </button>
        );
      })}
    </div>
  );
}

function Cluster({ hands }: { readonly hands: Hands }): VNode {
  const { params, set } = useAddress();
  const { play } = hands;
  const { overview } = play;
  const kind = params['cut'] === 'one-way' ? 'one-way' : 'cut';
  const cutOf = (from: Who, to: Who): FaultLine | undefined =>
    play.faults.find(({ cuts }) => cuts.some((cut) => keyOf(cut.from) === keyOf(from) && keyOf(cut.to) === keyOf(to)));
  const onCell = (member: Who, to: Who): void => {
    const fault = cutOf(member, to);
    if (fault === undefined) hands.hurt({ kind, member, to });
    else hands.heal(fault.id);
  };
  const ways = (
    <>
      <button type="button" aria-pressed={kind === 'cut'} onClick={() => set({ cut: undefined })}>
        {t('Both ways', '双向')}
      </button>
      <button type="button" aria-pressed={kind === 'one-way'} onClick={() => set({ cut: 'one-way' })}>
        {t('One way', '单向')}
      </button>
    </>
  );
  const noProcesses = t(
    ' Only the console of npm start can pause and kill: this one did not start the members. To the others, a member that is cut off looks much the same.',
    '只有 npm start 的控制台能暂停和杀死成员：这些成员不是本控制台启动的。在其他成员看来，被切断的成员也差不多。',
  );
  return (
    <>
      <VerdictBanner verdict={overview.verdict} />
      <div class="columns">
        <Card
          title={t('Disrupt a member', '弄坏一个成员')}
          hint={t('A second click heals.', '再点一次即可修复。') + (play.hasProcesses ? '' : noProcesses)}
        >
          <MembersPicture
            overview={overview}
            tools={({ role, id }) => <MemberTools hands={hands} member={{ role, id }} />}
          />
        </Card>
        <Card
          title={t('Cut a link', '切断一条链路')}
          tools={ways}
          hint={t(
            'Click a cell to cut the messages from its row to its column, and again to heal.',
            '点击一格，切断从该行成员发往该列成员的消息；再点一次即可修复。',
          )}
        >
          <Matrix overview={overview} onCell={onCell} isCut={(from, to) => cutOf(from, to) !== undefined} />
        </Card>
      </div>
    </>
  );
}

function Faults({ hands: { play, heal } }: { readonly hands: Hands }): VNode {
  const title = t('Faults in force', '生效中的故障');
  const all = (
    <ActButton right="faults" onClick={() => heal()}>
      {t('Heal everything', '全部修复')}
    </ActButton>
  );
  return (
    <Card title={title} tools={all}>
      <div class="pl-list" role="group" aria-label={title} tabIndex={0}>
        {play.faultsUnknown !== null && <State health="warn">{said(play.faultsUnknown)}</State>}
        {play.faults.length === 0 && play.faultsUnknown === null && (
          <p class="empty">
            {t(
              `None. Those that you inject end by themselves after ${FAULT_MINUTES} minutes.`,
              `没有。你制造的故障会在 ${FAULT_MINUTES} 分钟后自行结束。`,
            )}
          </p>
        )}
        <ul class="pl-faults">
          {play.faults.map(({ id, text, quote, secondsLeft }) => (
            <li key={id}>
              <span>
                {said(text)} <Quote>{quote}</Quote>
              </span>
              <span class="hint">{leftText(secondsLeft)}</span>
              <ActButton right="faults" label={`${t('Heal', '修复')}: ${said(text)}`} onClick={() => heal(id)}>
                {t('Heal', '修复')}
              </ActButton>
            </li>
          ))}
          {play.faultsOmitted > 0 && <li>{andMore(play.faultsOmitted)}</li>}
        </ul>
      </div>
    </Card>
  );
}

function leftText(seconds: number | null): string {
  if (seconds === null) return t('has no end', '不会自行结束');
  const left = minutes(seconds);
  return t(`ends in ${left}`, `${left} 后结束`);
}

function Story({ story }: Pick<Playground, 'story'>): VNode {
  const title = t('What came of it', '结果如何');
  return (
    <Card title={title}>
      <div class="pl-list" role="group" aria-label={title} tabIndex={0}>
        {story.length === 0 && (
          <p class="empty">
            {t('What you do, and what the cluster does then, appears here.', '你的操作和集群的反应会显示在这里。')}
          </p>
        )}
        <ol class="pl-story" aria-live="polite">
          {story.map(({ number, atMs, ...told }) => (
            <li key={number}>
              <span class="hint">{clock(atMs)}</span>
              <Says told={told} />
            </li>
          ))}
        </ol>
      </div>
    </Card>
  );
}
