/**
 * The playground for manual fault injection. After one confirmation, a click injects a fault and a second click heals
 * it.
 */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { keyOf } from '../../api/overview.ts';
import type { Who } from '../../api/overview.ts';
import { FAULT_MINUTES, MEMBER_FAULTS, PROBE_LOG, PROBE_SLOTS } from '../../api/play.ts';
import type { FaultLine, FaultSpec, MemberFaultKind, Playground } from '../../api/play.ts';
import { useAddress } from '../address.ts';
import { inUserLanguage, t } from '../language.ts';
import { Matrix } from '../overview/matrix.tsx';
import { MembersPicture } from '../overview/picture.tsx';
import { VerdictBanner } from '../overview/verdict.tsx';
import { ActButton, Confirm } from '../parts/act.tsx';
import { Await, Card } from '../parts/card.tsx';
import { attempt } from '../parts/notice.tsx';
import { Quote } from '../parts/quote.tsx';
import { AssessmentState, State, roleName } from '../parts/state.tsx';
import { request, useFeed } from '../requests.ts';
import { useSession } from '../session.ts';
import { andMore, clock, minutes } from '../units.ts';
import { Task } from './task.tsx';
import { RunningTour, Tours } from './tour.tsx';

/**
 * Whether the user has confirmed. This lasts until the page is reloaded, and is not in the URL, so a link cannot set
 * it.
 */
let isArmed = false;

interface FaultControls {
  readonly play: Playground;
  readonly inject: (spec: FaultSpec) => void;
  readonly heal: (id?: string) => void;
}

export function PlaygroundView(): VNode {
  const play = useFeed('play', {});
  return (
    <>
      <h1>{t('Try to break it')}</h1>
      <Await loaded={play}>{(value) => <PlaygroundBody play={value} />}</Await>
    </>
  );
}

function PlaygroundBody({ play }: { readonly play: Playground }): VNode {
  /** The action that is waiting for the user's confirmation. */
  const [asked, setAsked] = useState<FaultSpec | 'start'>();
  const heal = (id?: string): void => attempt(t('Heal'), request('play.heal', { id }));
  const inject = (what: FaultSpec): void =>
    isArmed ? attempt(t('Inject a fault'), request('play.hurt', what)) : setAsked(what);
  const start = (): void => (isArmed ? attempt(t('Start'), request('play.start', {})) : setAsked('start'));
  const controls = { play, inject, heal };
  const tools = (
    <>
      <ActButton right="faults" class={play.isProbing ? '' : 'primary'} onClick={start}>
        {play.isProbing ? t('Start over') : t('Start')}
      </ActButton>
      {play.isProbing && (
        <ActButton right="faults" onClick={() => attempt(t('Stop and heal'), request('play.stop', {}))}>
          {t('Stop and heal')}
        </ActButton>
      )}
    </>
  );
  if (play.refusal !== null)
    return (
      <>
        <p class="card" role="status">
          <State health="unknown">{inUserLanguage(play.refusal)}</State>
        </p>
        {play.tour !== null && <RunningTour name={play.tour} />}
        <Tours version="refused" />
      </>
    );
  return (
    <>
      <Card title={t('Your first task: what is a quorum?')} tools={tools}>
        <Task play={play} switchOf={(member) => <AcceptorSwitch controls={controls} member={member} />} />
      </Card>
      <Cluster controls={controls} />
      <div class="columns">
        <Faults controls={controls} />
        <Story story={play.story} />
      </div>
      <Tours version={play.faults.length} />
      {asked !== undefined && <Arm asked={asked} isProbing={play.isProbing} onClose={() => setAsked(undefined)} />}
    </>
  );
}

interface ArmProps {
  readonly asked: FaultSpec | 'start';
  readonly isProbing: boolean;
  readonly onClose: () => void;
}

function Arm({ asked, isProbing, onClose }: ArmProps): VNode {
  const name = inUserLanguage(useSession().name);
  const arm = async (): Promise<void> => {
    // Do not restart a running probe unless asked to, because another user may be in the middle of the task.
    if (!isProbing || asked === 'start') await request('play.start', {});
    isArmed = true;
    if (asked !== 'start') await request('play.hurt', asked);
  };
  return (
    <Confirm title={t('Disrupt this cluster on purpose?')} label={t('Let me play')} run={arm} onClose={onClose}>
      <p>
        {t(
          'From now on a click here injects a real fault into {name}, without another question. All its clients will feel it. Each fault ends by itself after {faultMinutes} minutes.',
          { name, faultMinutes: FAULT_MINUTES },
        )}
        {asked !== 'start' && t(' The fault that you just clicked is the first.')}
      </p>
      <p>
        {t(
          'While this view is open, the console proposes a value every second to the log {probeLog}, of which learners keep the last {probeSlots} slots.',
          { probeLog: PROBE_LOG, probeSlots: PROBE_SLOTS },
        )}
      </p>
    </Confirm>
  );
}

function faultAt({ faults }: Playground, member: Who, kinds: readonly MemberFaultKind[]): FaultLine | undefined {
  return faults.find(({ hurt }) => kinds.some((kind) => kind === hurt?.kind && keyOf(hurt.member) === keyOf(member)));
}

function AcceptorSwitch({
  controls: { play, inject, heal },
  member,
}: {
  readonly controls: FaultControls;
  readonly member: Who;
}): VNode {
  const fault = faultAt(play, member, ['isolate', 'pause', 'kill']);
  const words = fault === undefined ? t('Cut off') : t('Bring back');
  return (
    <ActButton
      right="faults"
      label={`${words} ${roleName(member.role)} ${member.id}`}
      onClick={() => (fault === undefined ? inject({ kind: 'isolate', member }) : heal(fault.id))}
    >
      {words}
    </ActButton>
  );
}

function MemberTools({
  controls: { play, inject, heal },
  member,
}: {
  readonly controls: FaultControls;
  readonly member: Who;
}): VNode {
  const words = {
    isolate: t('Cut off'),
    delay: t('Delay'),
    pause: t('Pause'),
    kill: t('Kill'),
  };
  const kinds = MEMBER_FAULTS.filter((kind) => play.hasProcesses || kind === 'isolate' || kind === 'delay');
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
            onClick={() => (fault === undefined ? inject({ kind, member }) : heal(fault.id))}
          >
            {words[kind]}
          </button>
        );
      })}
    </div>
  );
}

function Cluster({ controls }: { readonly controls: FaultControls }): VNode {
  const { params, set } = useAddress();
  const { play } = controls;
  const { overview } = play;
  const kind = params['cut'] === 'one-way' ? 'one-way' : 'cut';
  const cutOf = (from: Who, to: Who): FaultLine | undefined =>
    play.faults.find(({ cuts }) => cuts.some((cut) => keyOf(cut.from) === keyOf(from) && keyOf(cut.to) === keyOf(to)));
  const onCell = (member: Who, to: Who): void => {
    const fault = cutOf(member, to);
    if (fault === undefined) controls.inject({ kind, member, to });
    else controls.heal(fault.id);
  };
  const ways = (
    <>
      <button type="button" aria-pressed={kind === 'cut'} onClick={() => set({ cut: undefined })}>
        {t('Both ways')}
      </button>
      <button type="button" aria-pressed={kind === 'one-way'} onClick={() => set({ cut: 'one-way' })}>
        {t('One way')}
      </button>
    </>
  );
  const noProcesses = t(
    ' Only the console of npm start can pause and kill: this one did not start the members. To the others, a member that is cut off looks much the same.',
  );
  return (
    <>
      <VerdictBanner verdict={overview.verdict} />
      <div class="columns">
        <Card title={t('Disrupt a member')} hint={t('A second click heals.') + (play.hasProcesses ? '' : noProcesses)}>
          <MembersPicture
            overview={overview}
            tools={({ role, id }) => <MemberTools controls={controls} member={{ role, id }} />}
          />
        </Card>
        <Card
          title={t('Cut a link')}
          tools={ways}
          hint={t('Click a cell to cut the messages from its row to its column, and again to heal.')}
        >
          <Matrix overview={overview} onCell={onCell} isCut={(from, to) => cutOf(from, to) !== undefined} />
        </Card>
      </div>
    </>
  );
}

function Faults({ controls: { play, heal } }: { readonly controls: FaultControls }): VNode {
  const title = t('Faults in force');
  const all = (
    <ActButton right="faults" onClick={() => heal()}>
      {t('Heal everything')}
    </ActButton>
  );
  return (
    <Card title={title} tools={all}>
      <div class="pl-list" role="group" aria-label={title} tabIndex={0}>
        {play.faultsUnknown !== null && <State health="warn">{inUserLanguage(play.faultsUnknown)}</State>}
        {play.faults.length === 0 && play.faultsUnknown === null && (
          <p class="empty">
            {t('None. Those that you inject end by themselves after {faultMinutes} minutes.', {
              faultMinutes: FAULT_MINUTES,
            })}
          </p>
        )}
        <ul class="pl-faults">
          {play.faults.map(({ id, text, quote, secondsLeft }) => (
            <li key={id}>
              <span>
                {inUserLanguage(text)} <Quote>{quote}</Quote>
              </span>
              <span class="hint">{leftText(secondsLeft)}</span>
              <ActButton right="faults" label={`${t('Heal')}: ${inUserLanguage(text)}`} onClick={() => heal(id)}>
                {t('Heal')}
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
  if (seconds === null) return t('has no end');
  const left = minutes(seconds);
  return t('ends in {left}', { left });
}

function Story({ story }: Pick<Playground, 'story'>): VNode {
  const title = t('What came of it');
  return (
    <Card title={title}>
      <div class="pl-list" role="group" aria-label={title} tabIndex={0}>
        {story.length === 0 && <p class="empty">{t('What you do, and what the cluster does then, appears here.')}</p>}
        <ol class="pl-story" aria-live="polite">
          {story.map(({ number, atMs, ...entry }) => (
            <li key={number}>
              <span class="hint">{clock(atMs)}</span>
              <AssessmentState assessment={entry} />
            </li>
          ))}
        </ol>
      </div>
    </Card>
  );
}
