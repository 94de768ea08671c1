/**
 * The cards that show the quorums (with a what-if for lost acceptors) and the losses that the cluster can currently
 * survive.
 */
import type { VNode } from 'preact';
import type { Losses, Phase, Quorums, Seat } from '../../api/members.ts';
import type { Health, Assessment } from '../../api/protocol.ts';
import { useAddress } from '../address.ts';
import { inUserLanguage, t } from '../language.ts';
import { Card, Failed } from '../parts/card.tsx';
import { AssessmentState, Shape, State } from '../parts/state.tsx';
import { useLastDefined, useQuery } from '../requests.ts';
import { andMore } from '../units.ts';

export function QuorumsCard({ now }: { readonly now: Quorums }): VNode {
  const { params, set } = useAddress();
  const ticked = (params['lose'] ?? '').split(',');
  const lost = now.seats.map(({ id }) => id).filter((id) => ticked.includes(String(id)));
  const asked = useQuery('members.whatIf', lost.length === 0 ? null : { lost }, JSON.stringify(now));
  const picture = lost.length === 0 ? now : asked.value;
  // Keep showing the previous result, greyed out, until the new one arrives.
  const { seats, columns, phases } = useLastDefined(picture) ?? now;
  const stale = picture === undefined ? 'stale' : '';
  const toggle = (id: number): void =>
    set(
      { lose: (lost.includes(id) ? lost.filter((each) => each !== id) : [...lost, id]).join(',') },
      { replace: true },
    );
  const reset = (
    <button type="button" class="quiet" disabled={lost.length === 0} onClick={() => set({ lose: undefined })}>
      {t('Back to now')}
    </button>
  );
  const hint = t(
    'A quorum is a set of acceptors that can act without the others. Each one that elects shares an acceptor with each one that chooses, so a new leader always hears of what was chosen.',
  );
  return (
    <Card title={t('Quorums')} hint={hint} tools={reset}>
      <fieldset class="members-what-if">
        <legend class="unseen">{t('What if these acceptors were lost?')}</legend>
        <div
          class={`members-seats ${columns === undefined ? '' : 'grid'} ${stale}`}
          style={{ '--columns': columns ?? 1 }}
        >
          {seats.map((seat) => (
            <SeatBox key={seat.id} seat={seat} isTicked={lost.includes(seat.id)} onToggle={() => toggle(seat.id)} />
          ))}
        </div>
        <p class="members-answer" role="status">
          {asked.value === undefined ? (
            <span class="muted">
              {lost.length === 0 ? t('What if? Tick acceptors to pretend that they are lost.') : t('No answer yet …')}
            </span>
          ) : (
            <State health={asked.value.verdict.health}>
              {t('What if: ') + inUserLanguage(asked.value.verdict.text)}
            </State>
          )}
        </p>
      </fieldset>
      {asked.failure !== undefined && <Failed failure={asked.failure} />}
      <div class={stale}>
        {phases.map((phase) => (
          <PhaseRow key={phase.phase} phase={phase} />
        ))}
      </div>
    </Card>
  );
}

function SeatBox({
  seat,
  isTicked,
  onToggle,
}: {
  readonly seat: Seat;
  readonly isTicked: boolean;
  readonly onToggle: () => void;
}): VNode {
  const { id, state, weight } = seat;
  const states: Record<Seat['state'], readonly [Health, string]> = {
    up: ['good', t('votes')],
    full: ['bad', t('full')],
    out: ['bad', t('out')],
    pretended: ['unknown', t('as if lost')],
  };
  const [health, word] = states[state];
  return (
    <label class={`members-seat is-${state}`}>
      <input type="checkbox" checked={isTicked} disabled={state === 'out' && !isTicked} onChange={onToggle} />
      <span class="unseen">{t('acceptor')} </span>
      <span class="members-dot">{id}</span> <State health={health}>{word}</State>
      {weight !== undefined && <span class="hint">{t('weight {weight}', { weight })}</span>}
    </label>
  );
}

function PhaseRow({ phase: { phase, rule, verdict, quorums, more } }: { readonly phase: Phase }): VNode {
  const [title, term] = {
    phase2: [t('To choose a value'), t('phase 2')],
    phase1: [t('To elect or to read'), t('phase 1')],
    fast: [t('To choose without a leader'), t('fast')],
  }[phase];
  return (
    <div class="members-line">
      <div>
        <h3>{title}</h3>
        <span class="muted">{`${inUserLanguage(rule)} · ${term ?? ''}`}</span>
        <AssessmentState assessment={verdict} />
      </div>
      <ul class="members-sets">
        {quorums.map(({ ids, lacks }) => (
          <li key={ids.join()} class={lacks.length === 0 ? 'is-whole' : 'is-broken'}>
            {ids.map((id) => (
              <span key={id} class={lacks.includes(id) ? 'members-dot is-gone' : 'members-dot'}>
                {id}
                <span class="unseen">{lacks.includes(id) ? t(' missing, ') : ', '}</span>
              </span>
            ))}
          </li>
        ))}
        <More count={more} />
      </ul>
    </div>
  );
}

function More({ count }: { readonly count: number }): VNode | null {
  return count === 0 ? null : <li class="members-more">{andMore(count)}</li>;
}

export function LossesCard({
  losses,
  verdict,
}: {
  readonly losses: readonly Losses[];
  readonly verdict: Assessment;
}): VNode {
  const outcomes: Partial<Record<Health, string>> = {
    good: t('survived'),
    warn: t('only current leaders go on'),
    bad: t('stops the cluster'),
  };
  return (
    <Card title={t('Losses survived just now')} hint={t('Besides the acceptors that are out already.')}>
      {losses.length > 0 && <AssessmentState assessment={verdict} />}
      {losses.length === 0 && (
        <p class="empty">{t('None: there is no quorum. Bring acceptors back with their disks.')}</p>
      )}
      {losses.map(({ count, verdict: survived, ways, more }) => (
        <div key={count} class="members-line">
          <div>
            <h3>{t('Losing {count} more', { count })}</h3>
            <AssessmentState assessment={survived} />
          </div>
          <ul class="members-sets">
            {ways.map(({ ids, health }) => (
              <li key={ids.join()} class={`members-way ${health}`} title={outcomes[health]}>
                <Shape health={health} />
                {ids.join(' + ')}
                <span class="unseen">: {outcomes[health]}</span>
              </li>
            ))}
            <More count={more} />
          </ul>
        </div>
      ))}
    </Card>
  );
}
