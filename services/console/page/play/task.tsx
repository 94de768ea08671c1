/** The introductory task: a switch for each acceptor, next to a timeline of its votes. */
import type { ComponentChildren, VNode } from 'preact';
import type { Who } from '../../api/overview.ts';
import { SAMPLES_MAX, PROBE_LOG, TASK_STEPS } from '../../api/play.ts';
import type { ProbeSample, Playground } from '../../api/play.ts';
import { linkTo } from '../address.ts';
import { inUserLanguage, t } from '../language.ts';
import { MemberName, AssessmentState, Shape } from '../parts/state.tsx';
import { clock, duration } from '../units.ts';

interface TaskProps {
  readonly play: Playground;
  readonly switchOf: (acceptor: Who) => ComponentChildren;
}

export function Task({ play, switchOf }: TaskProps): VNode {
  const { step, hint, outcome, acceptors, beats, isProbing } = play;
  const at = TASK_STEPS.indexOf(step);
  const steps = [t('Take one acceptor away'), t('Make it stop deciding'), t('Heal it')];
  const invitation = t('Press Start. The console then proposes a value every second, and you see who votes for it.');
  return (
    <div class="pl-task">
      <div class="pl-lesson">
        <ol class="pl-steps">
          {steps.map((words, index) => (
            <li key={index} aria-current={index === at ? 'step' : undefined} class={index < at ? 'pl-done' : ''}>
              <b aria-hidden="true">{index < at ? '✓' : index + 1}</b>
              {words}
              {index < at && <span class="unseen">{t(' (done)')}</span>}
            </li>
          ))}
        </ol>
        <p class="pl-hint" role="status" data-step={step}>
          {isProbing || step === 'done' ? inUserLanguage(hint) : invitation}
        </p>
        <p class={step === 'done' ? 'hint' : 'hint pl-later'}>
          {t('Heal the faults that are left, then ')}
          <a href={linkTo('play', { tour: 'basic' })}>{t('watch two proposers duel')}</a>
          {t('.')}
        </p>
      </div>
      <div class={isProbing ? 'pl-votes' : 'pl-votes pl-resting'}>
        {acceptors.map(({ id, isAway }) => (
          <div key={id} class={isAway ? 'pl-lane pl-away' : 'pl-lane'}>
            <MemberName role="acceptor" id={id} />
            {switchOf({ role: 'acceptor', id })}
            <Strip beats={beats}>{({ voters }) => <i class={voters.includes(id) ? 'pl-vote' : 'pl-none'} />}</Strip>
          </div>
        ))}
        <div class="pl-lane pl-sum">
          <b>{t('Chosen?')}</b>
          <Strip beats={beats}>{({ slot }) => <Shape health={slot === null ? 'bad' : 'good'} />}</Strip>
        </div>
        <p class="pl-outcome">
          <AssessmentState assessment={outcome} />
        </p>
        <p class="hint">
          {t('One column a second, the newest on the right. A dot is a vote. ')}
          <a href={linkTo('proposals', { log: PROBE_LOG })}>{t('See these proposals')}</a>
        </p>
      </div>
    </div>
  );
}

/**
 * One row of the timeline. It is hidden from screen readers, which get the same information from the outcome and the
 * history.
 */
function Strip({
  beats,
  children,
}: {
  readonly beats: readonly ProbeSample[];
  readonly children: (sample: ProbeSample) => VNode;
}): VNode {
  return (
    <div class="pl-strip" aria-hidden="true">
      {Array.from({ length: SAMPLES_MAX }, (_, age) => {
        const sample = beats.at(-1 - age);
        return (
          <span key={age} title={sample && titleOf(sample)}>
            {sample && children(sample)}
          </span>
        );
      })}
    </div>
  );
}

function titleOf({ atMs, value, slot, waitedMs }: ProbeSample): string {
  const long = duration(waitedMs);
  return slot === null
    ? t('{time}: value {value} has waited for {long}', { time: clock(atMs), value, long })
    : t('{time}: value {value} was chosen in slot {slot} after {long}', { time: clock(atMs), value, slot, long });
}
