/** The forms that create and edit a key. */
import type { VNode } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { DRAFT_MAX } from '../../api/store.ts';
import type { Version } from '../../api/store.ts';
import { t } from '../language.ts';
import { ActButton, Confirm } from '../parts/act.tsx';
import { Card } from '../parts/card.tsx';
import { State } from '../parts/state.tsx';
import { request } from '../requests.ts';
import { useEdit } from './drafts.ts';
import type { Edit, Editing } from './drafts.ts';
import { KeyName, useKeyField } from './key-name.tsx';
import { guarded } from './parts.tsx';
import { linkBeside, linkIn, usePlace } from './place.ts';
import { Diff } from './value.tsx';

export function NewKey(): VNode {
  const place = usePlace();
  const editing = useEdit(place.store, '');
  const { edit = { key: place.folder, seen: 0, form: 'text', text: '', before: '' }, setEdit } = editing;
  const name = useKeyField(edit.key, (key) => setEdit({ ...edit, key }));
  const field = useRef<HTMLInputElement>(null);
  useLayoutEffect(() => field.current?.focus(), []);
  const close = (isSaved: boolean): void =>
    location.assign(isSaved ? linkIn(place.params, { key: edit.key }) : linkBeside(place, {}));
  return (
    <Card title={t('New key')}>
      <div class="stack">
        <label class="store-label">
          {t('Key')}
          <input
            ref={field}
            class="mono"
            spellcheck={false}
            value={name.text}
            onInput={(event) => name.onText(event.currentTarget.value)}
          />
        </label>
        {name.mode}
        <label>
          <input
            type="checkbox"
            checked={edit.form === 'hex'}
            onChange={(event) => setEdit({ ...edit, form: event.currentTarget.checked ? 'hex' : 'text' })}
          />
          {t('Enter the value in hex')}
        </label>
        <Writer {...editing} edit={edit} onClose={close} />
      </div>
    </Card>
  );
}

type Begun = Editing & { readonly edit: Edit };

/**
 * The editor of an existing key. If somebody else writes the key meanwhile, the draft is kept, but can be saved only
 * after the user agrees to overwrite that change.
 */
export function Editor({ present, ...editing }: Begun & { readonly present: Version | undefined }): VNode {
  const { edit, setEdit } = editing;
  const revision = present?.revision ?? 0;
  const stored = present === undefined ? '' : present.draft?.form === edit.form ? present.draft.text : undefined;
  const replacing = { ...edit, seen: revision, before: stored };
  const plain = (text: string | undefined): string | undefined =>
    edit.form === 'hex' ? text?.replaceAll(/\s/g, '').toLowerCase() : text;
  const isChanged = revision !== edit.seen;
  // Recognize the user's own write. The feed can show it before the response arrives, or after a request that ended
  // with an unknown outcome.
  const isOwn = isChanged && revision > 0 && stored !== undefined && plain(stored) === plain(edit.sent);
  const what =
    present === undefined
      ? t('Somebody else deleted this key while you were editing.')
      : t('Somebody else wrote revision {revision} while you were editing.', { revision });
  return (
    <>
      <Writer {...editing} edit={isOwn ? replacing : edit} />
      {isOwn && (
        <p class="store-note" role="status">
          {t('Revision {revision} has the value that you saved.', { revision })}
        </p>
      )}
      {isChanged && !isOwn && (
        <div class="stack store-conflict" role="alert">
          <State health="warn">{what}</State>
          <Compared before={edit.before} after={stored} names={[t('what you started from'), t('their value')]} />
          <div>
            <button type="button" onClick={() => setEdit(replacing)}>
              {t('Let my draft replace it')}
            </button>
          </div>
        </div>
      )}
    </>
  );
}

interface ComparedProps {
  readonly before: string | undefined;
  readonly after: string | undefined;
  readonly names: readonly [string, string];
}

function Compared({ before, after, names }: ComparedProps): VNode {
  if (before !== undefined && after !== undefined) return <Diff before={before} after={after} names={names} />;
  return (
    <p>
      {t('The values cannot be compared here: one is too large, only one is text, or their lines end differently.')}
    </p>
  );
}

/**
 * The value field with its buttons. `onClose` is not called if the user has navigated away before the save completes.
 */
function Writer({ edit, setEdit, endIf, onClose }: Begun & { readonly onClose?: (isSaved: boolean) => void }): VNode {
  const { key, seen, form, text, before } = edit;
  const { store } = usePlace();
  const [isAsked, setIsAsked] = useState(false);
  const field = useRef<HTMLTextAreaElement>(null);
  useLayoutEffect(() => {
    if (seen > 0) field.current?.focus();
  }, []);
  const save = async (): Promise<void> => {
    setEdit({ ...edit, sent: text });
    await guarded(request('store.put', { store, key, seen, form, text }));
    if (endIf(text) && field.current !== null) onClose?.(true);
  };
  const discard = (): void => {
    setEdit(undefined);
    onClose?.(false);
  };
  const obstacle =
    key === ''
      ? t('The key needs a name.')
      : text.length > DRAFT_MAX
        ? t('The value is too long for the console: use synodctl kv put.')
        : undefined;
  const labels = {
    text: t('New value'),
    crlf: t('New value; its lines are saved with CRLF'),
    hex: t('New value, in hex'),
  };
  const condition =
    seen === 0
      ? t('It is saved only if the key does not exist.')
      : t('It is saved only if the key is still at revision {seen}.', { seen });
  return (
    <>
      <label class="store-label">
        {labels[form]}
        <textarea
          ref={field}
          class="mono"
          rows={12}
          spellcheck={false}
          value={text}
          onInput={(event) => setEdit({ ...edit, text: event.currentTarget.value })}
        />
      </label>
      <div class="row">
        <ActButton right="write" class="primary" onClick={() => setIsAsked(true)}>
          {t('Review and save')}
        </ActButton>
        <button type="button" onClick={discard}>
          {t('Discard')}
        </button>
      </div>
      {isAsked && (
        <Confirm
          title={t('Save this value?')}
          label={t('Save')}
          run={obstacle === undefined ? save : undefined}
          onClose={() => setIsAsked(false)}
        >
          <code class="store-name">
            <KeyName name={key} />
          </code>
          <Compared before={before} after={text} names={[t('stored'), t('your draft')]} />
          <p>{obstacle ?? condition}</p>
        </Confirm>
      )}
    </>
  );
}
