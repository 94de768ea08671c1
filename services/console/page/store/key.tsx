/** The card of one key: its value, its history, and the actions on it. */
import type { VNode } from 'preact';
import { useRef, useState } from 'preact/hooks';
import { FORMS } from '../../api/store.ts';
import type { History, KeyFacts, Version } from '../../api/store.ts';
import { linkTo } from '../address.ts';
import { t } from '../language.ts';
import { ActButton, Confirm } from '../parts/act.tsx';
import { Card } from '../parts/card.tsx';
import { request, useFeed, useLastDefined } from '../requests.ts';
import { count, moment, size } from '../units.ts';
import { useEdit } from './drafts.ts';
import type { Edit } from './drafts.ts';
import { Editor } from './edit.tsx';
import { KeyName } from './key-name.tsx';
import { Answer, guarded } from './parts.tsx';
import { linkBeside, linkIn, parseRevision, usePlace } from './place.ts';
import type { Place } from './place.ts';
import { Diff, Value } from './value.tsx';

/**
 * An action that awaits confirmation, with the key as the user saw it when pressing the button. `at` is a revision at
 * which `earlier` can be read.
 */
type Doing =
  | { readonly what: 'delete'; readonly present: Version }
  | { readonly what: 'restore'; readonly present: Version | undefined; readonly earlier: Version; readonly at: number };

interface Shown {
  readonly facts: KeyFacts;
  readonly place: Place;
}

export function KeyCard(): VNode {
  const place = usePlace();
  const { store, key, params } = place;
  const [at, older] = [parseRevision(params['rev']), parseRevision(params['older'])];
  const against = at === 0 ? 0 : parseRevision(params['against']);
  const form = FORMS.find((each) => each === params['as']);
  const isThorough = params['thorough'] !== undefined;
  const { value, failure } = useFeed('store.key', { store, key, at, against, older, form, isThorough });
  // Keep the card mounted while another form or revision loads, so that the focus and any draft survive.
  const kept = useLastDefined(value);
  const { edit, ...editing } = useEdit(store, key);
  const [doing, setDoing] = useState<Doing>();
  const done = (): void => setDoing(undefined);
  const tools = (
    <>
      {value !== undefined && edit === undefined && (
        <Tools facts={value} place={place} onDo={setDoing} onEdit={editing.setEdit} />
      )}
      <a href={linkBeside(place, {})}>{t('Close')}</a>
    </>
  );
  return (
    <Card title={<KeyName name={key} />} tools={tools} class="store-key">
      <Answer loaded={{ value: kept, failure }}>
        {(facts) =>
          edit !== undefined ? (
            <Editor {...editing} edit={edit} present={facts.present} />
          ) : (
            <>
              <Revisions facts={facts} place={place} />
              <Contents facts={facts} place={place} />
            </>
          )
        }
      </Answer>
      {doing?.what === 'delete' && <Delete place={place} present={doing.present} onClose={done} />}
      {doing?.what === 'restore' && <Restore place={place} {...doing} onClose={done} />}
    </Card>
  );
}

interface ToolsProps extends Shown {
  readonly onDo: (doing: Doing) => void;
  readonly onEdit: (edit: Edit) => void;
}

function Tools({ facts, place: { key, params }, onDo, onEdit }: ToolsProps): VNode | null {
  const { present, earlier } = facts;
  if (typeof earlier === 'object' && earlier.revision !== present?.revision)
    return (
      <ActButton
        right="write"
        onClick={() => onDo({ what: 'restore', present, earlier, at: parseRevision(params['rev']) })}
      >
        {t('Restore this value')}
      </ActButton>
    );
  if (present === undefined) return null;
  const { draft, revision } = present;
  return (
    <>
      {draft === undefined ? (
        <span class="hint">{t('Too large to edit here')}</span>
      ) : (
        <ActButton right="write" onClick={() => onEdit({ ...draft, key, seen: revision, before: draft.text })}>
          {t('Edit')}
        </ActButton>
      )}
      <ActButton right="write" onClick={() => onDo({ what: 'delete', present })}>
        {t('Delete')}
      </ActButton>
    </>
  );
}

/**
 * Returns the revision of the deletion being shown, if any: the one selected in the history, or the key's last change.
 */
function shownDeletion({ history, deletedAt, earlier }: KeyFacts, at: number): number | undefined {
  if (earlier === undefined) return deletedAt;
  const isDeletion = earlier === 'absent' && history.rows.some(({ revision }) => revision === at);
  return isDeletion ? at : undefined;
}

function ProposalLink({ store, revision }: { readonly store: string; readonly revision: number }): VNode {
  return <a href={linkTo('proposals', { store, rev: String(revision) })}>{t('how it was chosen')}</a>;
}

/** Explains why the key has no value at a revision. */
function missingText(why: 'absent' | 'compacted' | 'future', at: number): string {
  return {
    absent: t('The key did not exist at revision {at}.', { at }),
    compacted: t('Revision {at} is compacted: it cannot be read any more.', { at }),
    future: t('The store has not reached revision {at}.', { at }),
  }[why];
}

/** Returns a note if the key cannot be shown, or if the value shown is not the current one. */
function noteOf(facts: KeyFacts, at: number): string | undefined {
  const { present, earlier } = facts;
  const deletion = shownDeletion(facts, at);
  if (deletion === undefined && typeof earlier === 'string') return missingText(earlier, at);
  const deletedAt = deletion ?? facts.deletedAt;
  if (deletedAt !== undefined) return t('This key was deleted at revision {deletedAt}.', { deletedAt });
  if (present === undefined) return t('There is no such key.');
  if (typeof earlier !== 'object' || earlier.revision === present.revision) return undefined;
  return t('This is an earlier value. The current one has revision {revision}.', { revision: present.revision });
}

function Contents({ facts, place }: Shown): VNode {
  const { present, earlier = present } = facts;
  const at = parseRevision(place.params['rev']);
  const [note, deletion] = [noteOf(facts, at), shownDeletion(facts, at)];
  const names = { kubernetes: 'Kubernetes', json: 'JSON', text: t('Text'), hex: t('Hex') };
  return (
    <>
      {note !== undefined && <p class="store-note">{note}</p>}
      {deletion !== undefined && (
        <p>
          {t('The deletion: ')}
          <ProposalLink store={place.store} revision={deletion} />
        </p>
      )}
      {typeof earlier === 'object' && (
        <>
          <About version={earlier} place={place} />
          <div class="row" role="group" aria-label={t('Show the value as')}>
            {earlier.forms.map((form) => (
              <button
                key={form}
                type="button"
                class="quiet"
                aria-pressed={form === earlier.form}
                onClick={() => place.set({ as: form }, { replace: true })}
              >
                {names[form]}
              </button>
            ))}
          </div>
          {present?.revision !== earlier.revision && (
            <>
              <Comparison facts={facts} place={place} version={earlier} />
              <p class="hint">{t('The value of revision {revision}:', { revision: earlier.revision })}</p>
            </>
          )}
          <Value version={earlier} />
        </>
      )}
    </>
  );
}

/**
 * Shows the difference between an earlier version and the current one, or another version that the user picks from the
 * history.
 */
function Comparison({ facts, place, version }: Shown & { readonly version: Version }): VNode {
  const { present, against = present, history } = facts;
  const chosen = place.params['against'] ?? '';
  const options = new Map([['', present === undefined ? t('nothing') : t('the current value')]]);
  const offer = (at: string, revision: number | string): unknown =>
    options.set(at, t('revision {revision}', { revision }));
  // Always offer the selected version, even if it is on another page of the history.
  if (chosen !== '') offer(chosen, typeof against === 'object' ? against.revision : chosen);
  for (const row of history.rows)
    if (row.version > 0 && row.at > 0 && row.revision !== version.revision) offer(String(row.at), row.revision);
  return (
    <>
      <label>
        {t('Compare with')}{' '}
        <select value={chosen} onChange={({ currentTarget }) => place.set({ against: currentTarget.value })}>
          {[...options].map(([value, words]) => (
            <option key={value} value={value}>
              {words}
            </option>
          ))}
        </select>
      </label>
      {typeof against === 'string' && <p class="store-note">{missingText(against, parseRevision(chosen))}</p>}
      {typeof against === 'object' &&
        (against.revision < version.revision ? (
          <Between from={against} to={version} />
        ) : (
          <Between from={version} to={against} />
        ))}
    </>
  );
}

function Between({ from, to }: { readonly from: Version | undefined; readonly to: Version }): VNode {
  const name = (version: Version | undefined): string =>
    version === undefined ? t('absent') : t('revision {revision}', { revision: version.revision });
  const isCut = to.isCut || from?.isCut === true;
  return (
    <Diff
      before={from?.text ?? ''}
      after={to.text}
      names={[name(from), name(to)]}
      isCut={isCut}
      differ={from?.digest !== to.digest}
    />
  );
}

function About({ version, place }: { readonly version: Version; readonly place: Place }): VNode {
  const { lease } = version;
  const facts = [
    [t('Revision'), version.revision],
    [t('Created at revision'), version.created],
    [t('Version'), count(version.version)],
    [t('Size'), size(version.bytes)],
    [
      t('Lease'),
      lease === undefined ? (
        t('none')
      ) : (
        <a class="mono" href={linkIn(place.params, { tab: 'leases', lease })}>
          {lease}
        </a>
      ),
    ],
    [t('Consensus'), <ProposalLink key="way" store={place.store} revision={version.revision} />],
  ] as const;
  return (
    <dl class="store-about">
      {facts.map(([name, fact]) => (
        <div key={name}>
          <dt class="hint">{name}</dt>
          <dd>{fact}</dd>
        </div>
      ))}
    </dl>
  );
}

function Revisions({ facts, place: { params } }: Shown): VNode {
  const { history, present, earlier = present } = facts;
  const shown = typeof earlier === 'object' ? earlier.revision : shownDeletion(facts, parseRevision(params['rev']));
  const oldest = history.rows.at(-1)?.revision ?? 0;
  const isFirst = history.rows.at(-1)?.version === 1 && history.before !== 'more';
  const ends: Readonly<Record<History['before'], VNode | string>> = {
    more: <a href={linkTo('store', { ...params, older: String(oldest - 1) })}>{t('Older')}</a>,
    nothing: '',
    compacted:
      isFirst || history.rows.length === 0
        ? t('Earlier revisions are compacted.')
        : t('Older values are compacted: the store no longer has them.'),
    unsearched:
      params['thorough'] === undefined ? (
        <a href={linkTo('store', { ...params, thorough: '1' })}>{t('Search all revisions for earlier values')}</a>
      ) : (
        t('The search has not come to an end. synodctl kv history has no time limit.')
      ),
  };
  return (
    <div class="store-history">
      <ol class="row" aria-label={t('History')}>
        {history.rows.map(({ revision, version, at, author }) => (
          <li key={revision}>
            <a
              href={linkTo('store', { ...params, against: undefined, rev: at === 0 ? undefined : String(at) })}
              aria-current={revision === shown ? 'true' : undefined}
            >
              <b>{t('rev. {revision}', { revision })}</b>{' '}
              <span class="hint">
                {at === 0
                  ? t('current')
                  : version === 0
                    ? t('deleted|state of a key')
                    : t('version {version}', { version })}
              </span>
              {author && (
                <small class="store-author">
                  {moment(author.unixMs)} <bdi>{author.user}</bdi>
                </small>
              )}
            </a>
          </li>
        ))}
      </ol>
      <p class="row hint">
        {params['older'] !== undefined && <a href={linkTo('store', { ...params, older: undefined })}>{t('Newest')}</a>}
        {isFirst && history.rows.every(({ version }) => version > 0) && (
          <span>{t('The key was created at revision {oldest}.', { oldest })}</span>
        )}
        {ends[history.before]}
      </p>
    </div>
  );
}

interface Asking {
  readonly place: Place;
  readonly onClose: () => void;
}

function Delete({ place: { store, key }, present, onClose }: Asking & { readonly present: Version }): VNode {
  const seen = present.revision;
  return (
    <Confirm
      title={t('Delete this key?')}
      label={t('Delete')}
      run={() => guarded(request('store.delete', { store, key, seen }))}
      onClose={onClose}
    >
      <code class="store-name">
        <KeyName name={key} />
      </code>
      <p>
        {t(
          'It is deleted only if it is still at revision {seen}. Its value can be restored until the store is compacted.',
          { seen },
        )}
      </p>
    </Confirm>
  );
}

function Restore({ place, present, earlier, at, onClose }: Asking & Extract<Doing, { what: 'restore' }>): VNode {
  const { store, key, set } = place;
  const name = useRef<HTMLElement>(null);
  const restore = async (): Promise<void> => {
    await guarded(request('store.restore', { store, key, seen: present?.revision ?? 0, at }));
    // Change the URL only if the dialog is still open. Otherwise the user may already be on another key or view.
    if (name.current !== null) set({ rev: undefined, against: undefined, older: undefined });
  };
  return (
    <Confirm
      title={t('Restore the value of revision {revision}?', { revision: earlier.revision })}
      label={t('Restore')}
      run={restore}
      onClose={onClose}
    >
      <code ref={name} class="store-name">
        <KeyName name={key} />
      </code>
      <Between from={present} to={earlier} />
      <p>
        {t('It is written as a new revision, unless somebody else writes first. An earlier lease is not restored.')}
      </p>
    </Confirm>
  );
}
