/** The guided tours, which play the demonstrations of `synodctl demo` one scene per click on Next. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { Tour, TourName, TourScene } from '../../api/play.ts';
import { linkTo } from '../address.ts';
import { inUserLanguage, t } from '../language.ts';
import { ActButton, Confirm } from '../parts/act.tsx';
import { Await, Card } from '../parts/card.tsx';
import { attempt } from '../parts/notice.tsx';
import { Quote } from '../parts/quote.tsx';
import { AssessmentState, Shape, State } from '../parts/state.tsx';
import { request, useFeed, useQuery } from '../requests.ts';
import { useSession } from '../session.ts';
import { Chart } from './chart.tsx';

function titleOf(name: TourName): string {
  return {
    partition: t('Partitions'),
    basic: t('A duel'),
    multi: t('A leader is lost'),
    learner: t('A learner catches up'),
    fast: t('Fast Paxos'),
  }[name];
}

function isRunning(tour: Tour | null): tour is Tour {
  return tour?.state === 'playing' || tour?.state === 'waiting';
}

/** The list of available tours. It is fetched again whenever `version` changes. */
export function Tours({ version }: { readonly version: unknown }): VNode {
  const offers = useQuery('tours', {}, version);
  return (
    <Card
      title={t('Guided tours')}
      hint={t('Each is played on this cluster, step by step. What it states is checked against the members’ events.')}
    >
      <Await loaded={offers}>
        {(all) => (
          <ul class="pl-offers">
            {all.map(({ name, about, refusal }) => (
              <li key={name}>
                <a href={linkTo('play', { tour: name })}>{titleOf(name)}</a>
                <p>{inUserLanguage(about)}</p>
                {refusal !== null && <p class="hint">{t('Not on this cluster now. Open it to see why.')}</p>}
              </li>
            ))}
          </ul>
        )}
      </Await>
    </Card>
  );
}

function StopButton(): VNode {
  return (
    <ActButton right="faults" onClick={() => attempt(t('Stop the tour'), request('tour.stop', {}))}>
      {t('Stop and heal')}
    </ActButton>
  );
}

/** Shown on pages that a running tour blocks. It links to that tour, and has a button to stop it. */
export function RunningTour({ name }: { readonly name: TourName }): VNode {
  return (
    <div class="card row">
      <p>
        {t('One tour runs at a time, and this one is running: ')}
        <a href={linkTo('play', { tour: name })}>{titleOf(name)}</a>
      </p>
      <StopButton />
    </div>
  );
}

export function TourView({ name }: { readonly name: TourName }): VNode {
  const feed = useFeed('tour', {});
  return (
    <div class="stack pl-tour">
      <a href={linkTo('play')}>{t('← Try to break it')}</a>
      <h1>{t('Tour: {name}', { name: titleOf(name) })}</h1>
      <Await loaded={feed}>{({ tour }) => <Played name={name} last={tour} />}</Await>
    </div>
  );
}

function Played({ name, last }: { readonly name: TourName; readonly last: Tour | null }): VNode {
  const offer = useQuery('tours', {}, isRunning(last)).value?.find((each) => each.name === name);
  const tour = last?.name === name ? last : null;
  // Scroll each new scene into view.
  useEffect(() => {
    if (isRunning(tour)) document.querySelector('.pl-scene:last-of-type')?.scrollIntoView({ block: 'start' });
  }, [tour?.scenes.length]);
  if (tour === null && isRunning(last)) return <RunningTour name={last.name} />;
  const about = tour?.title ?? offer?.about;
  return (
    <>
      <div>
        <p class="pl-about">{about && inUserLanguage(about)}</p>
        <p class="hint">
          {t(
            'p is a proposer, a an acceptor, l a learner; ballot 2.p1 is round 2 of proposer 1, and the round counts first, then the proposer. A slot is a place in a log. In phase 1 acceptors promise to refuse lower ballots; in phase 2 they vote. Dots send and arrowheads receive. A shaded lane is cut off.',
          )}
        </p>
      </div>
      {/* It is there before its scenes, so that screen readers read each one. */}
      <div class="stack" role="log">
        {tour?.scenes.map((scene, at) => (
          <Scene key={at} number={at + 1} scene={scene} lanes={tour.lanes} />
        ))}
      </div>
      <Controls name={name} tour={tour} refusal={offer?.refusal ?? null} />
    </>
  );
}

interface SceneProps {
  readonly number: number;
  readonly scene: TourScene;
  readonly lanes: readonly string[];
}

function Scene({ number, scene, lanes }: SceneProps): VNode {
  return (
    <Card class="pl-scene" title={t('Step {number}', { number })}>
      <div class="columns">
        <div class="stack">
          <p class="pl-told">{inUserLanguage(scene.text)}</p>
          <ul class="pl-claims">
            {scene.lines.map(({ text, check }, at) => (
              <li key={at} data-holds={check?.holds}>
                {check === undefined ? <span /> : <Shape health={check.holds ? 'good' : 'bad'} />}
                <div>
                  <p>{inUserLanguage(text)}</p>
                  {check !== undefined && (
                    <p class="hint">
                      {check.holds ? t('Checked: ') : t('Contradicted: ')}
                      <Quote>{check.because}</Quote>
                    </p>
                  )}
                </div>
              </li>
            ))}
          </ul>
        </div>
        <Chart lanes={lanes} scene={scene} />
      </div>
    </Card>
  );
}

function Status({ tour }: { readonly tour: Tour }): VNode {
  const { next, note, end, scenes } = tour;
  if (next !== null)
    return (
      <p>
        <b>{t('Step {count}: ', { count: scenes.length + 1 })}</b>
        {inUserLanguage(next)} {note !== null && <AssessmentState assessment={note} />}
      </p>
    );
  if (end === null) return <p class="muted">{t('The cluster is at work …')}</p>;
  return (
    <p>
      <AssessmentState assessment={end} />
    </p>
  );
}

interface ControlsProps {
  readonly name: TourName;
  readonly tour: Tour | null;
  readonly refusal: string | null;
}

function Controls({ name, tour, refusal }: ControlsProps): VNode {
  const [isAsking, setIsAsking] = useState(false);
  const cluster = inUserLanguage(useSession().name);
  const runs: boolean = isRunning(tour);
  // Keep the button enabled despite a refusal, whose cause may be gone by now. The server checks again.
  const isOff = tour?.state === 'playing';
  const goOn = (): void => {
    if (isOff) return;
    if (runs) attempt(t('Next'), request('tour.next', { played: tour?.scenes.length ?? 0 }));
    else setIsAsking(true);
  };
  const start = tour === null ? t('Start the tour') : t('Play it again');
  return (
    <div class="card pl-controls" data-state={tour?.state}>
      <div role="status">
        {tour !== null && <Status tour={tour} />}
        {!runs && refusal !== null && (
          <State health="unknown">
            {t('Not on this cluster now: ')}
            <Quote>{refusal}</Quote>
          </State>
        )}
        {tour === null && refusal === null && t('Each step waits for you.')}
      </div>
      <div class="row">
        {runs && <StopButton />}
        {['warn', 'bad'].includes(tour?.end?.health ?? '') && (
          <ActButton right="faults" onClick={() => attempt(t('Heal'), request('play.heal', {}))}>
            {t('Heal everything')}
          </ActButton>
        )}
        {/* One button throughout, so that the keyboard's focus stays on it. */}
        <button key="on" type="button" class="primary" aria-disabled={isOff} onClick={goOn}>
          {runs ? t('Next') : start}
        </button>
      </div>
      {isAsking && (
        <Confirm
          title={t('Play this tour on the cluster?')}
          label={t('Play')}
          run={() => request('play.heal', {}).then(() => request('tour.start', { name }))}
          onClose={() => setIsAsking(false)}
        >
          <p>
            {t(
              'All faults in force are healed first, whoever injected them. The tour then writes to new logs in {cluster} and cuts members off from one another, which all its clients will feel. Its faults are healed when it ends, when you stop it, or soon after you leave this page.',
              { cluster },
            )}
          </p>
        </Confirm>
      )}
    </div>
  );
}
