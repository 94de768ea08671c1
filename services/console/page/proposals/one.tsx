/** The page of one proposal. */
import type { VNode } from 'preact';
import type { Proposal, Which } from '../../api/proposals.ts';
import { linkTo, useAddress } from '../address.ts';
import { inUserLanguage, t } from '../language.ts';
import { Await, Card, Scroll } from '../parts/card.tsx';
import { Quote } from '../parts/quote.tsx';
import { MemberName, AssessmentState, Shape } from '../parts/state.tsx';
import { useFeed } from '../requests.ts';
import { clock, duration } from '../units.ts';
import { Lanes } from './lanes.tsx';
import { Writes } from './writes.tsx';

export function lanesHint(): string {
  return t(
    'Time runs to the right, stretched where steps are close. Arrows are messages. Each member measures the times in its own lane.',
  );
}

export function OneProposal({ which }: { readonly which: Which }): VNode {
  const { params } = useAddress();
  const loaded = useFeed('proposals.one', which);
  return (
    <>
      <div class="proposals-head">
        <h1>{t('A proposal')}</h1>
        <a
          href={linkTo('proposals', {
            ...params,
            proposal: undefined,
            store: undefined,
            rev: undefined,
            step: undefined,
          })}
        >
          {t('← All proposals')}
        </a>
      </div>
      <Await loaded={loaded}>
        {(value) =>
          'gone' in value ? <p class="card empty">{inUserLanguage(value.gone)}</p> : <Story proposal={value} />
        }
      </Await>
    </>
  );
}

function Story({ proposal }: { readonly proposal: Proposal }): VNode {
  const { params, set } = useAddress();
  const { row, sentence, quote, troubles = [], caveats, steps, lanes } = proposal;
  const wanted = Number(params['step']) - 1;
  const step = steps[wanted];
  const current = step === undefined ? undefined : wanted;
  const lane = lanes[step?.lane ?? -1];
  const go = (to: number): void => set({ step: to in steps ? String(to + 1) : undefined }, { replace: true });
  const tools = (
    <>
      <button type="button" onClick={() => go((current ?? steps.length) - 1)}>
        {t('Previous step')}
      </button>
      <button type="button" onClick={() => go((current ?? -1) + 1)}>
        {t('Next step')}
      </button>
    </>
  );
  return (
    <>
      <div class={`card proposals-verdict ${row.health}`}>
        <p class="proposals-sentence">
          <Shape health={row.health} /> {inUserLanguage(sentence)} <Quote>{quote}</Quote>
        </p>
        <Facts proposal={proposal} />
        {troubles.map((trouble) => (
          <p key={trouble.text.en}>
            <AssessmentState assessment={trouble} />
          </p>
        ))}
        {caveats.map((caveat) => (
          <p key={caveat.en} class="hint">
            {inUserLanguage(caveat)}
          </p>
        ))}
      </div>
      <Card title={t('Its way through the cluster')} hint={lanesHint()} tools={tools}>
        <Lanes proposal={proposal} current={current} />
        <p class="proposals-told" role="status">
          {step !== undefined && lane !== undefined && (
            <>
              <span class="muted">{`${wanted + 1} / ${steps.length} `}</span>
              <MemberName role={lane.role} id={lane.id} /> {inUserLanguage(step.told)}
            </>
          )}
        </p>
      </Card>
      {steps.length > 0 && <StepTable proposal={proposal} current={current} />}
    </>
  );
}

function Facts({ proposal: { row, id } }: { readonly proposal: Proposal }): VNode {
  return (
    <dl class="proposals-facts">
      <div>
        <dt>{t('Time')}</dt>
        <dd>{clock(row.atMs)}</dd>
      </div>
      <div>
        <dt>{t('Log')}</dt>
        <dd>
          <a href={linkTo('proposals', { log: row.log })}>{inUserLanguage(row.logName)}</a>
        </dd>
      </div>
      <div>
        <dt>{t('What')}</dt>
        <dd>{row.writes === undefined ? <bdi>{inUserLanguage(row.what)}</bdi> : <Writes writes={row.writes} />}</dd>
      </div>
      {row.cause !== undefined && (
        <div>
          <dt>{t('Longest step')}</dt>
          <dd>{inUserLanguage(row.cause)}</dd>
        </div>
      )}
      {id !== undefined && (
        <div>
          <dt>Id</dt>
          <dd class="mono">{id}</dd>
        </div>
      )}
    </dl>
  );
}

function StepTable({
  proposal,
  current,
}: {
  readonly proposal: Proposal;
  readonly current: number | undefined;
}): VNode {
  const title = t('Steps');
  return (
    <Card title={title}>
      <Scroll label={t('Table of steps')}>
        <table class="proposals-steps">
          <thead>
            <tr>
              <th class="number">{t('At')}</th>
              <th>{t('Member')}</th>
              <th>{t('Step')}</th>
              <th>{t('What it does')}</th>
              <th class="number">{t('After its last step')}</th>
            </tr>
          </thead>
          <tbody>
            {proposal.steps.map(({ lane, ms, afterMs, name, told }, at) => {
              const member = proposal.lanes[lane];
              return (
                <tr key={at} aria-current={at === current ? 'step' : undefined}>
                  <td class="number">{duration(ms)}</td>
                  <td>{member !== undefined && <MemberName role={member.role} id={member.id} />}</td>
                  <td>{inUserLanguage(name)}</td>
                  <td>{inUserLanguage(told)}</td>
                  <td class="number">{afterMs === undefined ? '' : duration(afterMs)}</td>
                </tr>
              );
            })}
          </tbody>
        </table>
      </Scroll>
    </Card>
  );
}
