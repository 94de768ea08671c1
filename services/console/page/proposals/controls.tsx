/** The filters and navigation buttons of the Proposals view. They only change the URL. */
import type { VNode } from 'preact';
import type { Listing } from '../../api/proposals.ts';
import { useAddress } from '../address.ts';
import { inUserLanguage, t } from '../language.ts';
import { ActButton } from '../parts/act.tsx';
import { attempt } from '../parts/notice.tsx';
import { roleName } from '../parts/state.tsx';
import { request } from '../requests.ts';
import { useSession } from '../session.ts';

type Options = readonly (readonly [value: string, label: string])[];

function Choice({
  name,
  label,
  options,
}: {
  readonly name: string;
  readonly label: string;
  readonly options: Options;
}): VNode {
  const { params, set } = useAddress();
  const value = params[name] ?? '';
  // The URL may name a value that is not among the options; add it, so that the selection is visible.
  const linked: Options = value === '' || options.some(([each]) => each === value) ? [] : [[value, value]];
  const all: Options = [['', t('all')], ...options, ...linked];
  return (
    <label>
      <span>{label}</span>
      <select value={value} onChange={({ currentTarget }) => set({ [name]: currentTarget.value })}>
        {all.map(([each, words]) => (
          <option key={each} value={each}>
            {words}
          </option>
        ))}
      </select>
    </label>
  );
}

export function Filters({ logs = [], members = [] }: Partial<Pick<Listing, 'logs' | 'members'>>): VNode {
  const { params, set } = useAddress();
  const roles: Options = [
    ...(['proposer', 'acceptor', 'learner'] as const).map((role) => [role, roleName(role)] as const),
    ...members.map(({ role, id }) => [`${role}-${id}`, `${roleName(role)} ${id}`] as const),
  ];
  const outcomes: Options = [
    ['chosen', t('chosen')],
    ['waiting', t('waiting')],
    ['refused', t('refused')],
    ['unknown', t('unknown')],
  ];
  return (
    <div class="proposals-filters" role="search">
      <label>
        <span>{t('Find')}</span>
        <input
          key={params['find']}
          type="search"
          maxLength={1_024}
          placeholder={t('key, log, rev 17, #slot, id')}
          defaultValue={params['find'] ?? ''}
          onChange={({ currentTarget }) => set({ find: currentTarget.value.trim(), at: undefined })}
        />
      </label>
      <Choice name="log" label={t('Log')} options={logs.map(({ log, name }) => [log, inUserLanguage(name)])} />
      <Choice name="role" label={t('Role')} options={roles} />
      <Choice name="outcome" label={t('Outcome')} options={outcomes} />
    </div>
  );
}

export function Transport({ places }: { readonly places: Listing['places'] | undefined }): VNode {
  const { params, set } = useAddress();
  const isLive = useSession().source === 'cluster';
  const isPaused = params['at'] !== undefined;
  const move = (label: string, at: string | undefined, name = ''): VNode => (
    <button type="button" class={name} aria-disabled={at === undefined} onClick={() => at === undefined || set({ at })}>
      {label}
    </button>
  );
  return (
    <div class="row" role="group" aria-label={t('Move through time')}>
      {!isLive && move(t('Start|of a recording'), places?.first)}
      {move(t('Step back'), places?.back)}
      {move(t('Step forward'), places?.on)}
      {!isLive && move(t('End'), isPaused ? '' : undefined)}
      {isLive &&
        (isPaused
          ? move(t('Go live'), '', 'primary proposals-pause')
          : move(t('Pause'), places?.here, 'proposals-pause'))}
    </div>
  );
}

export function TestButton({ class: name = '' }: { readonly class?: string }): VNode {
  const title = t('Propose a test value');
  return (
    <ActButton right="write" class={name} onClick={() => attempt(title, request('proposals.test', {}))}>
      {title}
    </ActButton>
  );
}
