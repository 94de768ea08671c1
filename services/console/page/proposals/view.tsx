/** The Proposals view: a large diagram of one proposal, a list of the newest proposals, and other notable events. */
import type { VNode } from 'preact';
import { OUTCOMES } from '../../api/proposals.ts';
import type { Filter, Listing, Notice, Proposal, Row } from '../../api/proposals.ts';
import { DEFAULT_STORE } from '../../api/store.ts';
import { linkTo, useAddress } from '../address.ts';
import type { Params } from '../address.ts';
import { inUserLanguage, t } from '../language.ts';
import { Await, Card } from '../parts/card.tsx';
import { Quote } from '../parts/quote.tsx';
import { AssessmentState, Shape, State } from '../parts/state.tsx';
import { useFeed, useLastDefined } from '../requests.ts';
import { useSession } from '../session.ts';
import { StoreLogin } from '../store/login.tsx';
import { parseRevision } from '../store/place.ts';
import { clock, count, duration } from '../units.ts';
import { Filters, TestButton, Transport } from './controls.tsx';
import { useFrozen } from './frozen.ts';
import { Lanes, Strip } from './lanes.tsx';
import { OneProposal, lanesHint } from './one.tsx';
import { FirstWrite } from './writes.tsx';

export function ProposalsView(): VNode {
  const { proposal, store = DEFAULT_STORE, rev } = useAddress().params;
  if (proposal !== undefined) return <OneProposal which={{ key: proposal }} />;
  return rev === undefined ? <AllProposals /> : <OneProposal which={{ store, revision: parseRevision(rev) }} />;
}

function filterOf({ log, role, find, outcome, order, show, at }: Params): Filter {
  const known = OUTCOMES.find((each) => each === outcome);
  return {
    log,
    role,
    find: find === '' ? undefined : find,
    outcome: known,
    slowest: order === 'slowest',
    all: show === 'all',
    at,
  };
}

function AllProposals(): VNode {
  const { params } = useAddress();
  const filter = filterOf(params);
  const { value, failure } = useFeed('proposals.list', filter);
  const isCluster = useSession().source === 'cluster';
  const query = isCluster && filter.at === undefined ? JSON.stringify(filter) : undefined;
  const kept = useLastDefined(value && { value, query });
  // On a failure, do not keep showing the rows of the previous filter.
  const listing = failure === undefined ? kept?.value : value;
  return (
    <>
      <div class="proposals-head">
        <h1>{t('Proposals')}</h1>
        <p class="proposals-coverage">
          {listing !== undefined && (
            <>
              <Shape health={listing.coverage.health} /> {inUserLanguage(listing.coverage.told)}
            </>
          )}
        </p>
        {isCluster && <StoreLogin store={DEFAULT_STORE} />}
        <Transport places={value?.places} />
      </div>
      <Filters logs={listing?.logs ?? []} members={listing?.members ?? []} />
      <Await loaded={{ value: listing, failure }}>
        {({ featured, empty, notices, troubles, ...list }) => (
          <div class="stack" aria-busy={value === undefined}>
            {troubles.map((trouble) => (
              <p key={trouble.text.en} class="card">
                <AssessmentState assessment={trouble} />
              </p>
            ))}
            {featured !== undefined && <Featured newest={featured} query={kept?.query} />}
            <div class="proposals-below">
              {empty === undefined ? <List {...list} query={kept?.query} /> : <Empty {...empty} folded={list.folded} />}
              <Notices notices={notices} />
            </div>
          </div>
        )}
      </Await>
    </>
  );
}

/** `query` identifies the filter that produced a live value; see `useFrozen`. */
interface Queried {
  readonly query: string | undefined;
}

function Featured({ newest, query }: { readonly newest: Proposal } & Queried): VNode {
  const { params } = useAddress();
  const { shown: proposal, handlers } = useFrozen(newest, query);
  const { row, sentence, quote } = proposal;
  return (
    <section class="card" aria-label={t('One proposal, step by step')}>
      <div class="proposals-featured">
        <p class="proposals-sentence">
          <Shape health={row.health} />{' '}
          {row.writes !== undefined && (
            <>
              <FirstWrite writes={row.writes} /> ·{' '}
            </>
          )}
          {inUserLanguage(sentence)} <Quote>{quote}</Quote>
        </p>
        <a href={linkTo('proposals', { ...params, proposal: row.key })} {...handlers}>
          {t('Details')}
        </a>
      </div>
      <Lanes proposal={proposal} />
      <p class="hint proposals-under">{proposal.caveats.map(inUserLanguage).join(' ') || lanesHint()}</p>
    </section>
  );
}

function Empty({ isIdle, told, folded }: NonNullable<Listing['empty']> & Pick<Listing, 'folded'>): VNode {
  return (
    <div class="card proposals-empty">
      <p class="proposals-sentence">{inUserLanguage(told)}</p>
      {isIdle ? (
        <>
          <p class="muted">
            {t('Each write will appear here with every step that it takes. Try one in the log console-test, or run')}{' '}
            <code>synodctl propose hello</code>
          </p>
          <TestButton class="primary" />
        </>
      ) : (
        <a href={linkTo('proposals')}>{t('Show the newest proposals')}</a>
      )}
      <Folded folded={folded} />
    </div>
  );
}

/**
 * Returns the time scale of all strips: a round number that fits about 70% of the rows, so that one slow row does not
 * squash the rest.
 */
function spanOf(rows: readonly Row[]): number {
  const spans = rows.map(({ strip }) => Math.max(0, ...Object.values(strip).flat())).sort((a, b) => a - b);
  const most = Math.max(1, spans[Math.floor(spans.length * 0.7)] ?? 0);
  const power = 10 ** Math.floor(Math.log10(most));
  return power * ([1, 2, 5].find((factor) => factor * power >= most) ?? 10);
}

function Folded({ folded }: Pick<Listing, 'folded'>): VNode | null {
  const { params } = useAddress();
  if (params['show'] === 'all')
    return (
      <p class="hint proposals-folded">
        <a href={linkTo('proposals', { ...params, show: undefined })}>{t('Fold away commands that changed no key')}</a>
      </p>
    );
  if (folded === 0) return null;
  return (
    <p class="hint proposals-folded">
      {t('Commands that changed no key, such as renewals of leases, are folded away: {folded}. ', {
        folded: count(folded),
      })}
      <a href={linkTo('proposals', { ...params, show: 'all' })}>{t('Show them')}</a>
    </p>
  );
}

function List({
  rows: newest,
  more,
  folded,
  places,
  query,
}: Pick<Listing, 'rows' | 'more' | 'folded' | 'places'> & Queried): VNode {
  const { params } = useAddress();
  const [isLive, isSlowest] = [query !== undefined, params['order'] === 'slowest'];
  const { shown: rows, isFrozen: isHeld, handlers } = useFrozen(newest, query);
  const spanMs = spanOf(rows.flatMap((row) => ('gap' in row ? [] : [row])));
  const tools = (
    <>
      <a href={linkTo('proposals', { ...params, order: isSlowest ? undefined : 'slowest' })}>
        {isSlowest ? t('Newest first') : t('Slowest first')}
      </a>
      {isLive && (isHeld ? <span class="hint">{t('Held while you are in the list')}</span> : <TestButton />)}
    </>
  );
  const title = isLive ? t('Newest') : t('Up to this point');
  return (
    <Card title={isSlowest ? t('Slowest') : title} tools={tools}>
      <table class={`proposals-list ${isSlowest ? 'proposals-slowest' : ''}`}>
        <thead>
          <tr>
            <th class="proposals-when">{t('Time')}</th>
            <th class="proposals-where">{t('Log and slot')}</th>
            <th class="proposals-what">{t('What')}</th>
            <th class="proposals-way">{isSlowest ? t('Longest step') : `${t('Steps')}, 0 – ${duration(spanMs)}`}</th>
            <th class="proposals-took number">{t('Took')}</th>
            <th class="proposals-outcome">{t('Outcome')}</th>
          </tr>
        </thead>
        <tbody {...handlers}>
          {rows.map((row, at) =>
            'gap' in row ? (
              <tr key={at} class="proposals-gap">
                <td colSpan={6}>{inUserLanguage(row.gap)}</td>
              </tr>
            ) : (
              <Line
                key={at}
                row={row}
                spanMs={isSlowest ? undefined : spanMs}
                link={linkTo('proposals', { ...params, proposal: row.key })}
              />
            ),
          )}
        </tbody>
      </table>
      {places.pageBack !== undefined && (
        <p class="proposals-under">
          <a href={linkTo('proposals', { ...params, at: places.pageBack })}>
            {t('{more} earlier', { more: count(more) })}
          </a>
        </p>
      )}
      <Folded folded={folded} />
    </Card>
  );
}

/** One row of the list. If `spanMs` is undefined, it names the slowest step instead of drawing a strip. */
function Line({
  row,
  spanMs,
  link,
}: {
  readonly row: Row;
  readonly spanMs: number | undefined;
  readonly link: string;
}): VNode {
  return (
    <tr>
      <td class="proposals-when muted">{clock(row.atMs)}</td>
      <td class="proposals-where">
        <a href={link}>
          <bdi>{inUserLanguage(row.logName)}</bdi>
          <span>{row.slots === '' ? '' : ` #${row.slots}`}</span>
        </a>
      </td>
      <td class="proposals-what">
        {row.writes === undefined ? <bdi>{inUserLanguage(row.what)}</bdi> : <FirstWrite writes={row.writes} />}
      </td>
      <td class="proposals-way">
        {spanMs === undefined ? (
          row.cause !== undefined && inUserLanguage(row.cause)
        ) : (
          <div>
            <Strip strip={row.strip} spanMs={spanMs} />
            {row.isPartial && <span class="hint">{t('partial')}</span>}
          </div>
        )}
      </td>
      <td class="number">{row.tookMs === undefined ? '–' : duration(row.tookMs)}</td>
      <td>
        <State health={row.health}>{inUserLanguage(row.verdict)}</State>
      </td>
    </tr>
  );
}

function Notices({ notices }: { readonly notices: readonly Notice[] }): VNode {
  return (
    <Card title={t('Leaders, pauses, rejects and collisions')}>
      {notices.length === 0 && <p class="muted">{t('None so far.')}</p>}
      <ol class="proposals-notices">
        {notices.map(({ key, atMs, health, told, quote, times }) => (
          <li key={key}>
            <span class="muted">{clock(atMs)}</span>
            <Shape health={health} />
            <span>
              {inUserLanguage(told)} <Quote>{quote}</Quote>
              {times > 1 && <span class="muted">{` × ${count(times)}`}</span>}
            </span>
          </li>
        ))}
      </ol>
    </Card>
  );
}
