/** The list of a folder's keys, or of search results. */
import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { KeyPage, KeyRow, Search } from '../../api/store.ts';
import { t } from '../language.ts';
import { ActButton } from '../parts/act.tsx';
import { Card } from '../parts/card.tsx';
import { useFeed } from '../requests.ts';
import { count } from '../units.ts';
import { KeyName, useKeyField } from './key-name.tsx';
import { Answer, Pager } from './parts.tsx';
import { linkBeside, linkIn, usePlace } from './place.ts';
import type { Place } from './place.ts';

/** A search starts once the user has stopped typing for this long. */
const TYPING_MS = 200;
/**
 * The maximum number of links in the breadcrumb path. Each link repeats all earlier folders, and a URL can name
 * thousands.
 */
const PATH_LINKS = 20;
const FOLDER = 'M1.5 3.5h4.5l1.5 2h7v7.5h-13Z';
const KEY = 'M3.5 1.5h6l3 3v10h-9ZM6 8h4M6 11h4';

export function Tree(): VNode {
  const place = usePlace();
  const { store, folder, find, from, params } = place;
  const isSearch = params['match'] === 'part' && find !== '';
  const input = { store, folder, find, from };
  const listed = useFeed('store.keys', isSearch ? null : input);
  const searched = useFeed('store.search', isSearch ? input : null);
  const create = (
    <ActButton right="write" onClick={() => location.assign(linkBeside(place, { new: 'key' }))}>
      {t('New key')}
    </ActButton>
  );
  return (
    <Card title={t('Keys')} tools={create} class="store-tree">
      <div class="stack">
        <Path place={place} />
        <Finder key={folder} place={place} />
        {isSearch ? (
          <Answer loaded={searched}>{(search) => <Found search={search} place={place} />}</Answer>
        ) : (
          <Answer loaded={listed}>{(page) => <Listed page={page} place={place} />}</Answer>
        )}
      </div>
    </Card>
  );
}

function Path({ place: { folder, params } }: { readonly place: Place }): VNode {
  const all = folder.match(/[^/]*\/|[^/]+/g) ?? [];
  const names = all.length > PATH_LINKS ? [all.slice(0, -PATH_LINKS).join(''), ...all.slice(-PATH_LINKS)] : all;
  return (
    <nav class="store-path" aria-label={t('Folder')}>
      <a href={linkIn(params, {})}>{t('All keys')}</a>
      {names.map((name, at) => (
        <a key={at} class="mono" href={linkIn(params, { in: names.slice(0, at + 1).join('') })}>
          <KeyName name={name} />
        </a>
      ))}
    </nav>
  );
}

function Finder({ place: { folder, find, params, set } }: { readonly place: Place }): VNode {
  const [typed, setTyped] = useState<string>();
  const field = useKeyField(typed ?? find, setTyped);
  useEffect(() => {
    if (typed === undefined) return undefined;
    const search = (): void => set({ in: folder, find: typed, from: undefined }, { replace: true });
    const timer = setTimeout(search, TYPING_MS);
    return () => clearTimeout(timer);
  }, [typed]);
  useEffect(() => {
    if (typed === find) setTyped(undefined);
  }, [typed, find]);
  return (
    <div class="store-finder" role="search">
      <select
        aria-label={t('How to search')}
        value={params['match'] === 'part' ? 'part' : ''}
        onChange={(event) => set({ match: event.currentTarget.value, from: undefined })}
      >
        <option value="">{t('Begins with')}</option>
        <option value="part">{t('Contains')}</option>
      </select>
      <input
        type="search"
        aria-label={t('Search in this folder')}
        placeholder={t('Search in this folder')}
        spellcheck={false}
        value={field.text}
        onInput={(event) => field.onText(event.currentTarget.value)}
      />
      {field.mode}
    </div>
  );
}

function Listed({ page, place }: { readonly page: KeyPage; readonly place: Place }): VNode {
  const { folder, find, from } = place;
  const none =
    folder + find + from === '' && page.isLimited !== true
      ? t('The store is empty. Try: synodctl kv put greeting hello')
      : t('No key has this prefix.');
  return (
    <>
      <Pager next={page.next}>
        {page.total === 1 ? t('1 key') : t('{total} keys', { total: count(page.total) })}
        {from !== '' && t(' from this page on')}
      </Pager>
      <Limited page={page} />
      {page.rows.length === 0 ? <p class="empty">{none}</p> : <Rows rows={page.rows} place={place} />}
    </>
  );
}

function Found({ search, place }: { readonly search: Search; readonly place: Place }): VNode {
  const { rows, examined, total, isRunning, next } = search;
  const keys = `${count(examined)} / ${count(total)}`;
  const rest = place.from === '' ? '' : t(' that were left');
  const none =
    next === undefined
      ? t('No key contains this. Upper and lower case differ.')
      : t('None so far.|matches of a search');
  return (
    <>
      <Pager next={isRunning ? undefined : next} label={t('Continue')}>
        {rows.length === 1
          ? t('{count} match in {examined} of {total} keys', {
              count: rows.length,
              examined: count(examined),
              total: count(total),
              keys,
            })
          : t('{count} matches in {examined} of {total} keys', {
              count: rows.length,
              examined: count(examined),
              total: count(total),
              keys,
            })}
        {rest}
        {isRunning && ' …'}
      </Pager>
      <progress class="store-bar" aria-label={t('Keys searched')} value={examined} max={total || 1} />
      <Limited page={search} />
      {rows.length === 0 ? <p class="empty">{none}</p> : <Rows rows={rows} place={place} />}
    </>
  );
}

function Limited({ page }: { readonly page: KeyPage }): VNode | null {
  if (page.isLimited !== true) return null;
  return <p class="hint">{t('Only keys that your user may read are shown.')}</p>;
}

function Rows({ rows, place }: { readonly rows: readonly KeyRow[]; readonly place: Place }): VNode {
  return (
    <ul class="store-rows" aria-label={t('Keys and folders')}>
      {rows.map(({ key, name, revision }) => (
        <li key={key}>
          <a
            href={revision === undefined ? linkIn(place.params, { in: key }) : linkBeside(place, { key })}
            aria-current={revision !== undefined && key === place.key ? 'true' : undefined}
          >
            <svg viewBox="0 0 16 16" aria-hidden="true" class={revision === undefined ? 'store-folder' : undefined}>
              <path d={revision === undefined ? FOLDER : KEY} />
            </svg>
            <span class="mono store-name">
              <KeyName name={name || key} />
            </span>
            {revision !== undefined && (
              <span class="hint">
                {t('rev. ')}
                {revision}
              </span>
            )}
          </a>
        </li>
      ))}
    </ul>
  );
}
