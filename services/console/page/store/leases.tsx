/** The tabs for leases, and for locks and elections. */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { LeaseRow, LockQueue } from '../../api/store.ts';
import type { Params } from '../address.ts';
import { t } from '../language.ts';
import { ActButton, Confirm } from '../parts/act.tsx';
import { Card } from '../parts/card.tsx';
import { request, useFeed } from '../requests.ts';
import { andMore, count, duration, minutes } from '../units.ts';
import { KeyName } from './key-name.tsx';
import { Answer, Pager } from './parts.tsx';
import { linkIn, usePlace } from './place.ts';
import { Stored } from './value.tsx';

/** Formats a remaining TTL: `0:09`, `59:59`, `5 h`. */
function clockOf(seconds: number): string {
  return seconds < 7_200 ? minutes(seconds) : duration(seconds * 1_000);
}

export function Leases(): VNode {
  const { store, from, params } = usePlace();
  const named = params['lease'];
  const loaded = useFeed('store.leases', { store, from, lease: named });
  const [doomed, setDoomed] = useState<LeaseRow>();
  const hint = t('A lease runs out unless its owner renews it, and takes its keys with it.');
  return (
    <Card title={t('Leases')} hint={hint}>
      <Answer loaded={loaded}>
        {({ rows, total, isLimited, next }) => (
          <>
            {named === undefined ? (
              <Pager next={next}>{total === 1 ? t('1 lease') : t('{total} leases', { total: count(total) })}</Pager>
            ) : (
              <p>
                <a href={linkIn(params, { tab: 'leases' })}>{t('← All leases')}</a>
              </p>
            )}
            {isLimited && <Limited />}
            {rows.length === 0 && (
              <p class="empty">
                {named === undefined
                  ? t('No leases here. Try: synodctl kv lease grant 60')
                  : t('This lease has ended: it ran out, or was revoked.')}
              </p>
            )}
            <ul class="store-leases">
              {rows.map((lease) => (
                <li key={lease.id}>
                  <code>{lease.id}</code>
                  <div>
                    <b role="timer">{clockOf(lease.left)}</b>
                    <span class="hint">{t(' left of {granted}', { granted: clockOf(lease.granted) })}</span>
                    <progress class="store-bar" aria-hidden="true" value={lease.left} max={lease.granted} />
                  </div>
                  <LeaseKeys lease={lease} params={params} />
                  <ActButton right="write" label={t('Revoke {id}', { id: lease.id })} onClick={() => setDoomed(lease)}>
                    {t('Revoke')}
                  </ActButton>
                </li>
              ))}
            </ul>
          </>
        )}
      </Answer>
      {doomed !== undefined && (
        <Confirm
          title={t('Revoke lease {id}?', { id: doomed.id })}
          label={t('Revoke')}
          run={() => request('store.revoke', { store, lease: doomed.id })}
          onClose={() => setDoomed(undefined)}
        >
          <p>
            {t(
              'All its keys are deleted. A lock that it holds goes to the next in line at once, while its owner may still be working.',
            )}
          </p>
          <LeaseKeys lease={loaded.value?.rows.find(({ id }) => id === doomed.id) ?? doomed} params={params} />
        </Confirm>
      )}
    </Card>
  );
}

function Limited(): VNode {
  return <p class="hint">{t('Only the leases of keys that your user may read are shown.')}</p>;
}

function LeaseKeys({ lease, params }: { readonly lease: LeaseRow; readonly params: Params }): VNode {
  const more = typeof lease.keyCount === 'number' ? lease.keyCount - lease.keys.length : 0;
  return (
    <div class="store-attached">
      {lease.keyCount === 0 && <span class="muted">{t('no keys')}</span>}
      {lease.keyCount === 'too-many' && <span class="muted">{t('too many keys to list')}</span>}
      {lease.keyCount === 'denied' && <span class="muted">{t('has keys that your user may not read')}</span>}
      {lease.keys.map((key) => (
        <a key={key} class="mono store-name" href={linkIn(params, { key })}>
          <KeyName name={key} />
        </a>
      ))}
      {more > 0 && <span class="muted">{andMore(more)}</span>}
    </div>
  );
}

export function Lines(): VNode {
  const { store, from, params } = usePlace();
  const loaded = useFeed('store.lines', { store, from });
  const hint = t('Everybody who wants a turn writes a key with a lease. The oldest key has the turn.');
  return (
    <Card title={t('Locks and elections')} hint={hint}>
      <Answer loaded={loaded}>
        {({ rows, examined, leases, isLimited, next }) => (
          <>
            <Pager next={next}>
              {t('{count} found by the keys of {examined} of {leases} leases', {
                count: rows.length,
                examined: count(examined),
                leases: count(leases),
              })}
            </Pager>
            {isLimited && <Limited />}
            {rows.length === 0 && <p class="empty">{t('Nobody holds or waits here. Try: synodctl kv lock nightly')}</p>}
            <div class="columns">
              {rows.map((line) => (
                <Queue key={line.name} line={line} params={params} />
              ))}
            </div>
          </>
        )}
      </Answer>
    </Card>
  );
}

function Queue({ line, params }: { readonly line: LockQueue; readonly params: Params }): VNode {
  const { name, kind, places, length, waiting } = line;
  const kinds = {
    lock: t('lock'),
    election: t('election'),
    crowded: t('too many keys to put in order'),
  };
  const first = kind === 'lock' ? t('holds') : t('leads');
  return (
    <div class="store-line">
      <div class="row">
        <h3 class="mono store-name">
          <KeyName name={name || '/'} />
        </h3>
        <span class="hint">
          {kinds[kind]} · {t('{waiting} waiting', { waiting: count(waiting) })}
        </span>
      </div>
      <ol>
        {places.map(({ key, preview, created, lease, hasTurn }) => (
          <li key={key}>
            <span class={hasTurn ? 'store-tag store-turn' : 'store-tag'}>{hasTurn ? first : t('waits')}</span>
            <a class="mono store-name" href={linkIn(params, { key })}>
              {preview === '' ? <KeyName name={key.slice(name.length + 1) || key} /> : <Stored text={preview} />}
            </a>
            <span class="hint">
              {t('in line since rev. {created}', { created })}
              {lease !== undefined && (
                <>
                  {' · '}
                  <a href={linkIn(params, { tab: 'leases', lease })}>{t('lease')}</a>
                </>
              )}
            </span>
          </li>
        ))}
      </ol>
      {length > places.length && <p class="hint">{andMore(length - places.length)}</p>}
    </div>
  );
}
