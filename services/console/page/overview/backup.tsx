/** How old the backup is, what is wrong with it, and what can be restored from it. */
import type { VNode } from 'preact';
import type { Backup as Shown, Overview } from '../../api/overview.ts';
import { inUserLanguage, t } from '../language.ts';
import { State } from '../parts/state.tsx';
import { duration, moment, size } from '../units.ts';

export function Backup({
  overview: { backup, hasLearner },
}: {
  readonly overview: Pick<Overview, 'backup' | 'hasLearner'>;
}): VNode {
  if (hasLearner === false)
    return <p class="empty">{t('Only learners know the state of the backup, and none answers.')}</p>;
  if (backup === undefined)
    return (
      <p class="empty">
        {t('No learner that answers knows of a backup. This writes one:')} <code>synod backup</code>
      </p>
    );
  const { health, problems, target, ageMs, bytes, spans } = backup;
  const age = duration(ageMs);
  const newest = t('Its newest point is {age} old.', { age });
  return (
    <div class="ov-backup">
      {spans.total > 0 && (health === 'good' ? <State health={health}>{newest}</State> : <p>{newest}</p>)}
      {problems.map(({ title, quote, isWarning }) => {
        const words = `${inUserLanguage(title)} ${quote}`;
        return isWarning ? (
          <State key={title.en} health="warn">
            {words}
          </State>
        ) : (
          <p key={title.en}>{words}</p>
        );
      })}
      {target !== '' && (
        <p class="muted">
          <code>{target}</code> · {size(bytes)}
        </p>
      )}
      {spans.total > 0 && <Spans spans={spans} />}
    </div>
  );
}

function Spans({ spans }: Pick<Shown, 'spans'>): VNode {
  return (
    <>
      <h3>{t('Any moment of these spans can be restored')}</h3>
      <ul>
        {spans.shown.map(({ fromMs, toMs }) => (
          <li key={fromMs}>
            <span>{moment(fromMs)}</span> – <span>{moment(toMs)}</span>
          </li>
        ))}
      </ul>
      <p class="hint">
        {t('Times are in your time zone. ')}
        {spans.total > spans.shown.length && (
          <>
            {t('Older spans: ')}
            <code>synodctl backup list</code>
          </>
        )}
      </p>
    </>
  );
}
