import type { VNode } from 'preact';
import { DEFAULT_STORE } from '../../api/store.ts';
import { useAddress } from '../address.ts';
import { t } from '../language.ts';
import { useQuery } from '../requests.ts';
import { Changes } from './changes.tsx';
import { NewKey } from './edit.tsx';
import { useFocus } from './focus.ts';
import { KeyCard } from './key.tsx';
import { Leases, Lines } from './leases.tsx';
import { StoreLogin } from './login.tsx';
import { linkIn, usePlace } from './place.ts';
import { Tree } from './tree.tsx';

export function StoreView(): VNode {
  const { store, tab, key, params } = usePlace();
  useFocus(key);
  const tabs = [
    ['keys', t('Keys')],
    ['leases', t('Leases')],
    ['locks', t('Locks and elections')],
  ] as const;
  return (
    <>
      <div class="store-head">
        <h1>{t('Store')}</h1>
        <StoreChoice store={store} />
        <StoreLogin store={store} />
        <nav class="store-tabs" aria-label={t('Parts of the store')}>
          {tabs.map(([name, title]) => (
            <a
              key={name}
              href={linkIn(params, { tab: name === 'keys' ? undefined : name })}
              aria-current={name === tab ? 'true' : undefined}
            >
              {title}
            </a>
          ))}
        </nav>
      </div>
      {tab === 'leases' ? <Leases key={store} /> : tab === 'locks' ? <Lines /> : <Keys key={store} />}
    </>
  );
}

function Keys(): VNode {
  const { key, params } = usePlace();
  const isNew = params['new'] !== undefined;
  return (
    <div class={key === '' && !isNew ? 'store-panes' : 'store-panes store-open'}>
      <Tree />
      {isNew ? <NewKey /> : key === '' ? <Changes /> : <KeyCard key={key} />}
    </div>
  );
}

/** The store selector. It is hidden if there is only one store. */
function StoreChoice({ store }: { readonly store: string }): VNode | null {
  const { params, set } = useAddress();
  const names = new Set([DEFAULT_STORE, ...(useQuery('store.names', {}).value ?? []), store]);
  if (names.size === 1) return null;
  const choose = (name: string): void => {
    const cleared = Object.fromEntries(Object.keys(params).map((each) => [each, undefined]));
    set({ ...cleared, tab: params['tab'], store: name === DEFAULT_STORE ? undefined : name });
  };
  return (
    <select aria-label={t('Which store')} value={store} onChange={(event) => choose(event.currentTarget.value)}>
      {[...names].map((name) => (
        <option key={name}>{name}</option>
      ))}
    </select>
  );
}
