import type { VNode } from 'preact';
import { useRef } from 'preact/hooks';
import { plainTextOf } from '../../api/characters.ts';
import type { Changes as Watched } from '../../api/store.ts';
import { linkTo } from '../address.ts';
import { t } from '../language.ts';
import { Card } from '../parts/card.tsx';
import { useFeed } from '../requests.ts';
import { count } from '../units.ts';
import { KeyName } from './key-name.tsx';
import { Answer, counted } from './parts.tsx';
import { linkIn, usePlace } from './place.ts';
import { Stored } from './value.tsx';

/** What is written below the folder, while no key is open. */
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
      {t('Pause', '暂停')}
    </button>
  );
  const types = { created: t('created', '创建'), changed: t('changed', '修改'), deleted: t('deleted', '删除') };
  return (
    <Card title={t('Live changes', '实时变更')} tools={pause}>
      <Answer loaded={isPaused ? { ...loaded, value: held.current.value } : loaded}>
        {({ rows, since, seen, skipped }) => (
          <>
            <p class="hint">
              {counted(seen, 'change', '次变更')}
              {t(` since revision ${since}.`, `（自修订号 ${since} 起）。`)}
              {seen > rows.length && t(` These are the latest ${rows.length}.`, `以下是最新的 ${rows.length} 次。`)}
              {skipped > 0 &&
                t(
                  ` Too many to follow: the console skipped ${counted(skipped, 'revision', '')}. Open a smaller folder.`,
                  `变更太多：已跳过 ${count(skipped)} 个修订号。请打开更小的目录。`,
                )}
            </p>
            {rows.length === 0 ? (
              <p class="empty">
                {t(
                  'Writes to these keys appear here as they happen. Choose a key to see its value and its history.',
                  '对这些键的写入会实时显示在这里。选择一个键可查看它的值和历史。',
                )}
              </p>
            ) : (
              <ol class="store-changes">
                {rows.map(({ key, type, revision, preview }) => (
                  <li key={`${revision} ${key}`}>
                    <a
                      class="hint"
                      title={t('How it was chosen', '它是如何被选定的')}
                      href={linkTo('proposals', { store: params['store'], rev: String(revision) })}
                    >
                      {revision}
                    </a>
                    <span class={`store-tag store-${type}`}>{types[type]}</span>
                    <a
                      class="mono"
                      title={plainTextOf(key) ?? key}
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
