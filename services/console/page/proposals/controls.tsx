/** The filters, and the buttons that move through time. All of them only change the address. */
import type { VNode } from 'preact';
import type { Listing } from '../../api/proposals.ts';
import { useAddress } from '../address.ts';
import { said, t } from '../language.ts';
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
  // A link may name what is not on offer.
  const linked: Options = value === '' || options.some(([each]) => each === value) ? [] : [[value, value]];
  const all: Options = [['', t('all', '全部')], ...options, ...linked];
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
    ['chosen', t('chosen', '已选定')],
    ['waiting', t('waiting', '等待中')],
    ['refused', t('refused', '被拒绝')],
    ['unknown', t('unknown', '未知')],
  ];
  return (
    <div class="proposals-filters" role="search">
      <label>
        <span>{t('Find', '查找')}</span>
        <input
          key={params['find']}
          type="search"
          maxLength={1_024}
          placeholder={t('key, log, rev 17, #slot, id', '键、日志、rev 17、#槽位或 id')}
          defaultValue={params['find'] ?? ''}
          onChange={({ currentTarget }) => set({ find: currentTarget.value.trim(), at: undefined })}
        />
      </label>
      <Choice name="log" label={t('Log', '日志')} options={logs.map(({ log, name }) => [log, said(name)])} />
      <Choice name="role" label={t('Role', '角色')} options={roles} />
      <Choice name="outcome" label={t('Outcome', '结果')} options={outcomes} />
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
    <div class="row" role="group" aria-label={t('Move through time', '在时间中移动')}>
      {!isLive && move(t('Start', '开头'), places?.first)}
      {move(t('Step back', '后退一步'), places?.back)}
      {move(t('Step forward', '前进一步'), places?.on)}
      {!isLive && move(t('End', '结尾'), isPaused ? '' : undefined)}
      {isLive &&
        (isPaused
          ? move(t('Go live', '回到实时'), '', 'primary proposals-pause')
          : move(t('Pause', '暂停'), places?.here, 'proposals-pause'))}
    </div>
  );
}

export function TestButton({ class: name = '' }: { readonly class?: string }): VNode {
  const title = t('Propose a test value', '提议一个测试值');
  return (
    <ActButton right="write" class={name} onClick={() => attempt(title, request('proposals.test', {}))}>
      {title}
    </ActButton>
  );
}
