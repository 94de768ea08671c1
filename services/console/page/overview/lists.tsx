/** The overview's lists of logs with their leaders, and of waiting proposals and slots. */
import type { VNode } from 'preact';
import type { Overview, ListHead } from '../../api/overview.ts';
import { inUserLanguage, t } from '../language.ts';
import { Scroll } from '../parts/card.tsx';
import { Quote } from '../parts/quote.tsx';
import { MemberName, State } from '../parts/state.tsx';
import { andMore, count } from '../units.ts';
import { LogLink } from './log-link.tsx';
import { Lasting } from './verdict.tsx';

function More({ of: { shown, total } }: { readonly of: ListHead<unknown> }): VNode | null {
  if (total <= shown.length) return null;
  return <p class="hint">{andMore(total - shown.length) + t(': see synodctl logs')}</p>;
}

export function Logs({ overview: { logs, verdict, quorum, span } }: { readonly overview: Overview }): VNode {
  const isCertain = span !== undefined || (verdict.canDecide === true && quorum.voting > 0);
  if (logs.total === 0 && !isCertain)
    return <p class="empty">{t('The members that answer know no logs; others may.')}</p>;
  if (logs.total === 0)
    return (
      <p class="empty">
        {t('No logs yet. The first proposal creates one:')} <code>synodctl propose hello</code>
      </p>
    );
  return (
    <Scroll label={t('Logs and their leaders')}>
      <table class="ov-logs">
        <thead>
          <tr>
            <th scope="col">{t('Store or log')}</th>
            <th scope="col">{t('Leader')}</th>
            <th scope="col">{t('Ballot')}</th>
            <th scope="col" class="number">
              {t('Slots chosen')}
            </th>
          </tr>
        </thead>
        <tbody>
          {logs.shown.map(({ log, store, health, leader, note, ballot, chosen }) => (
            <tr key={log}>
              <th scope="row">
                <LogLink class="ov-log" log={log} store={store} />
              </th>
              <td>
                {leader !== null && <MemberName role="proposer" id={leader} />}{' '}
                {health === 'bad' || health === 'warn' ? (
                  <State health={health}>{inUserLanguage(note)}</State>
                ) : (
                  <span class="hint">{inUserLanguage(note)}</span>
                )}
              </td>
              <td class="mono muted">{ballot ?? '–'}</td>
              <td class="number">{count(chosen)}</td>
            </tr>
          ))}
        </tbody>
      </table>
      <More of={logs} />
    </Scroll>
  );
}

export function Waits({ overview: { waits, atMs } }: { readonly overview: Pick<Overview, 'waits' | 'atMs'> }): VNode {
  if (waits.total === 0) return <p class="empty">{t('Nothing has waited for more than a second.')}</p>;
  return (
    <>
      <ul class="ov-troubles ov-waits">
        {waits.shown.map((wait) => (
          <li key={wait.key}>
            <span>
              <MemberName role={wait.member.role} id={wait.member.id} /> · {inUserLanguage(wait.what)}
              {wait.log !== undefined && (
                <>
                  {' · '}
                  <LogLink class="ov-log" log={wait.log} store={wait.store} />
                </>
              )}
            </span>
            <Lasting since={wait} atMs={atMs} />
            <p>
              {t('Waiting for: ')}
              {inUserLanguage(wait.forWhat)} <Quote>{wait.quote}</Quote>
            </p>
          </li>
        ))}
      </ul>
      <More of={waits} />
    </>
  );
}
