import type { VNode } from 'preact';
import { useRef } from 'preact/hooks';
import { unescapeKey } from '../../api/characters.ts';
import type { Changes as Watched } from '../../api/store.ts';
import { linkTo } from '../address.ts';
import { t } from '../language.ts';
import { Card } from '../parts/card.tsx';
import { useFeed } from '../requests.ts';
import { count } from '../units.ts';
import { KeyName } from './key-name.tsx';
import { Answer } from './parts.tsx';
import { linkIn, usePlace } from './place.ts';
import { Stored } from './value.tsx';

/** The live list of changes below the current folder. It is shown while no key is open. */
export function Changes(): VNode {
  const { store, folder, find, params, set } = usePlace();
  const prefix = params['match'] === 'part' ? folder : folder + find;
  const loaded = useFeed('store.changes', { store, prefix });
  const isPaused = params['paused'] !== undefined;
  const held = useRef<{ readonly prefix?: string; readonly value?: Watched | undefined }>({});
  if (!isPaused || held.current.prefix !== prefix || held.current.value === undefined)
    held.current = { prefix, value: loaded.value };
  const pause = (
    <button
      type="button"
      aria-pressed={isPaused}
      onClick={() => set({ paused: isPaused ? undefined : '1' }, { replace: true })}
    >
      {t('Pause')}
    </button>
  );
  const types = { created: t('created'), changed: t('changed'), deleted: t('deleted') };
  return (
    <Card title={t('Live changes')} tools={pause}>
      <Answer loaded={isPaused ? { ...loaded, value: held.current.value } : loaded}>
        {({ rows, since, seen, skipped }) => (
          <>
            <p class="hint">
              {seen === 1 ? t('1 change') : t('{seen} changes', { seen: count(seen) })}
              {t(' since revision {since}.', { since })}
              {seen > rows.length && t(' These are the latest {count}.', { count: rows.length })}
              {skipped > 0 &&
                t(' Too many to follow: the console skipped {skipped}. Open a smaller folder.', {
                  skipped: skipped === 1 ? t('1 revision') : t('{skipped} revisions', { skipped: count(skipped) }),
                  count: count(skipped),
                })}
            </p>
            {rows.length === 0 ? (
              <p class="empty">
                {t('Writes to these keys appear here as they happen. Choose a key to see its value and its history.')}
              </p>
            ) : (
              <ol class="store-changes">
                {rows.map(({ key, type, revision, preview }) => (
                  <li key={`${revision} ${key}`}>
                    <a
                      class="hint"
                      title={t('How it was chosen')}
                      href={linkTo('proposals', { store: params['store'], rev: String(revision) })}
                    >
                      {revision}
                    </a>
                    <span class={`store-tag store-${type}`}>{types[type]}</span>
                    <a
                      class="mono"
                      title={unescapeKey(key) ?? key}
                      href={linkIn(params, { key, rev: type === 'deleted' ? String(revision - 1) : undefined })}
                    >
                      <KeyName name={key} />
                    </a>
                    <span class="mono muted">
                      <Stored text={preview} />
                    </span>
                  </li>
                ))}
              </ol>
            )}
          </>
        )}
      </Answer>
    </Card>
  );
}
