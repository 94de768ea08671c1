/** The banner that says whether clients can read and write, and the list of problems. */
import type { VNode } from 'preact';
import { keyOf } from '../../api/overview.ts';
import type { Overview, Since, Trouble, Verdict } from '../../api/overview.ts';
import { linkTo } from '../address.ts';
import { inUserLanguage, t } from '../language.ts';
import { Quote } from '../parts/quote.tsx';
import { Shape, State } from '../parts/state.tsx';
import { useSession } from '../session.ts';
import { andMore, clock, duration } from '../units.ts';

/** The banner. It is a live region with an h2 title, so screen readers announce its changes. */
export function VerdictBanner({ verdict }: { readonly verdict: Verdict }): VNode {
  return (
    <div class={`ov-verdict ${verdict.health}`} role="status">
      <Shape health={verdict.health} />
      <div>
        <h2>{inUserLanguage(verdict.title)}</h2>
        <p>{inUserLanguage(verdict.why)}</p>
      </div>
    </div>
  );
}

/** Shows how long a condition has lasted (`for 12 s`), with its start time as a tooltip. */
export function Lasting({ since, atMs }: { readonly since: Since; readonly atMs: number }): VNode {
  const ms = Math.max(0, atMs - since.sinceMs);
  const long = ms < 10_000 ? `${Math.floor(ms / 1_000)} s` : duration(ms);
  const from = clock(since.sinceMs);
  return (
    <span class="ov-lasting" title={t('since {from}', { from })}>
      {since.orEarlier ? t('for at least {long}', { long }) : t('for {long}', { long })}
    </span>
  );
}

function Onward({ trouble: { member, log } }: { readonly trouble: Trouble }): VNode | null {
  const isLive = useSession().source === 'cluster';
  if (log !== undefined) return <a href={linkTo('proposals', { log })}>{t('See its proposals')}</a>;
  if (member === undefined || !isLive) return null;
  return <a href={linkTo('members', { member: keyOf(member) })}>{t('See the member')}</a>;
}

export function Troubles({ overview }: { readonly overview: Pick<Overview, 'troubles' | 'atMs'> }): VNode {
  const { shown, total } = overview.troubles;
  if (total === 0) return <p class="empty">{t('No problems found.|in the overview')}</p>;
  return (
    <ol class="ov-troubles">
      {shown.map((trouble) => (
        <li key={trouble.key} data-kind={trouble.kind}>
          <State health={trouble.health}>{inUserLanguage(trouble.title)}</State>
          <Lasting since={trouble} atMs={overview.atMs} />
          <p>
            <Quote>{trouble.quote}</Quote> {inUserLanguage(trouble.detail)} <Onward trouble={trouble} />
          </p>
        </li>
      ))}
      {total > shown.length && <li class="muted">{andMore(total - shown.length)}</li>}
    </ol>
  );
}
