/** The table of stores, with each store's group, size, request rates and problems. */
import type { VNode } from 'preact';
import type { ListHead, StoreLine } from '../../api/overview.ts';
import { linkTo } from '../address.ts';
import { t } from '../language.ts';
import { Scroll } from '../parts/card.tsx';
import { State } from '../parts/state.tsx';
import { andMore, count, size } from '../units.ts';

export function Stores({ stores: { shown, total } }: { readonly stores: ListHead<StoreLine> }): VNode {
  const numbers = [t('Keys'), t('Size / quota'), t('Writes/s'), t('Reads/s')];
  return (
    <Scroll label={t('Stores and their groups')}>
      <table>
        <thead>
          <tr>
            <th scope="col">{t('Store')}</th>
            <th scope="col">{t('Group')}</th>
            {numbers.map((title) => (
              <th key={title} scope="col" class="number">
                {title}
              </th>
            ))}
            <th scope="col">{t('Alarms')}</th>
          </tr>
        </thead>
        <tbody>
          {shown.map((store) => (
            <Line key={store.name} store={store} />
          ))}
        </tbody>
      </table>
      {total > shown.length && <p class="hint">{andMore(total - shown.length) + t(': see synodctl store list')}</p>}
    </Scroll>
  );
}

function Line({ store }: { readonly store: StoreLine }): VNode {
  const { name, group, movingTo, keys, bytes, quota, alarms } = store;
  const faults = [...(store.isUnserved ? [t('not served')] : []), ...alarms];
  return (
    <tr>
      <th scope="row">
        <a href={linkTo('store', { store: name })}>
          <bdi>{name}</bdi>
        </a>
      </th>
      <td>{movingTo === null ? <bdi>{group}</bdi> : t('{group}, moving to {movingTo}', { group, movingTo })}</td>
      <td class="number">{keys === null ? '–' : count(keys)}</td>
      <td class="number">{bytes === null || quota === null ? '–' : `${size(bytes)} / ${size(quota)}`}</td>
      <td class="number">{count(store.writesPerSecond)}</td>
      <td class="number">{count(store.readsPerSecond)}</td>
      <td>
        {faults.length > 0 && <State health="bad">{faults.join(', ')}</State>}
        {store.refusedPerSecond > 0 && <State health="warn">{t('at its rate limit')}</State>}
      </td>
    </tr>
  );
}
