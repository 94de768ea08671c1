/** Writing a key. What is typed stays out of the address: it may be a secret. */
import type { VNode } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { DRAFT_MAX } from '../../api/store.ts';
import type { Draft, Version } from '../../api/store.ts';
import { t } from '../language.ts';
import { ActButton, Confirm } from '../parts/act.tsx';
import { Card } from '../parts/card.tsx';
import { State } from '../parts/state.tsx';
import { request } from '../requests.ts';
import { linkBeside, linkIn, usePlace } from './place.ts';
import { Diff } from './value.tsx';

export function NewKey(): VNode {
  const place = usePlace();
  const [key, setKey] = useState(place.folder);
  const [form, setForm] = useState<Draft['form']>('text');
  const field = useRef<HTMLInputElement>(null);
  useLayoutEffect(() => field.current?.focus(), []);
  const close = (isSaved: boolean): void =>
    location.assign(isSaved ? linkIn(place.params, { key }) : linkBeside(place, {}));
  return (
    <Card title={t('New key', '新建键')}>
      <div class="stack">
        <label class="store-label">
          {t('Key', '键')}
          <input
            ref={field}
            class="mono"
            spellcheck={false}
            value={key}
            onInput={(event) => setKey(event.currentTarget.value)}
          />
        </label>
        <label>
          <input type="checkbox" onChange={(event) => setForm(event.currentTarget.checked ? 'hex' : 'text')} />
          {t('I give the value in hex', '以十六进制输入值')}
        </label>
        <Writer name={key} seen={0} before={{ form, text: '' }} onClose={close} />
      </div>
    </Card>
  );
}

interface EditorProps {
  readonly name: string;
  /** The key when the edit began. */
  readonly start: { readonly revision: number; readonly draft: Draft };
  readonly present: Version | undefined;
  readonly onClose: () => void;
}

/** If somebody else writes meanwhile, the draft stays, and can be saved only once the user has accepted to replace that. */
export function Editor({ name, start, present, onClose }: EditorProps): VNode {
  const [base, setBase] = useState(start);
  const { form } = start.draft;
  const revision = present?.revision ?? 0;
  const theirs = present === undefined ? { form, text: '' } : present.draft;
  const what =
    present === undefined
      ? t('Somebody else deleted this key while you were editing.', '在你编辑期间，有人删除了这个键。')
      : t(
          `Somebody else wrote revision ${revision} while you were editing.`,
          `在你编辑期间，有人写入了修订号 ${revision}。`,
        );
  return (
    <>
      <Writer name={name} seen={base.revision} before={base.draft} onClose={onClose} />
      {revision !== base.revision && (
        <div class="stack store-conflict" role="alert">
          <State health="warn">{what}</State>
          {theirs?.form === form && (
            <>
              <Diff
                before={base.draft.text}
                after={theirs.text}
                names={[t('what you started from', '你开始编辑时的值'), t('their value', '对方的值')]}
              />
              <div>
                <button type="button" onClick={() => setBase({ revision, draft: theirs })}>
                  {t('Let my draft replace it', '用我的草稿替换它')}
                </button>
              </div>
            </>
          )}
        </div>
      )}
    </>
  );
}

interface WriterProps {
  readonly name: string;
  readonly seen: number;
  readonly before: Draft;
  readonly onClose: (isSaved: boolean) => void;
}

function Writer({ name, seen, before, onClose }: WriterProps): VNode {
  const { store } = usePlace();
  const [text, setText] = useState(before.text);
  const [isAsked, setIsAsked] = useState(false);
  const field = useRef<HTMLTextAreaElement>(null);
  useLayoutEffect(() => {
    if (seen > 0) field.current?.focus();
  }, []);
  const save = async (): Promise<void> => {
    await request('store.put', { store, key: name, seen, form: before.form, text });
    onClose(true);
  };
  const obstacle =
    name === ''
      ? t('The key needs a name.', '键需要一个名字。')
      : text.length > DRAFT_MAX
        ? t('The value is too long for the console: use synodctl kv put.', '值太长：请使用 synodctl kv put。')
        : undefined;
  const condition =
    seen === 0
      ? t('It is saved only if the key does not exist.', '仅当这个键不存在时才会保存。')
      : t(`It is saved only if the key is still at revision ${seen}.`, `仅当这个键仍是修订号 ${seen} 时才会保存。`);
  return (
    <>
      <label class="store-label">
        {before.form === 'hex' ? t('New value, in hex', '新值（十六进制）') : t('New value', '新值')}
        <textarea
          ref={field}
          class="mono"
          rows={12}
          spellcheck={false}
          value={text}
          onInput={(event) => setText(event.currentTarget.value)}
        />
      </label>
      <div class="row">
        <ActButton right="write" class="primary" onClick={() => setIsAsked(true)}>
          {t('Review and save', '检查并保存')}
        </ActButton>
        <button type="button" onClick={() => onClose(false)}>
          {t('Discard', '放弃')}
        </button>
      </div>
      {isAsked && (
        <Confirm
          title={t('Save this value?', '保存这个值？')}
          label={t('Save', '保存')}
          run={obstacle === undefined ? save : undefined}
          onClose={() => setIsAsked(false)}
        >
          <code class="store-name">{name}</code>
          <Diff before={before.text} after={text} names={[t('stored', '已保存的值'), t('your draft', '你的草稿')]} />
          <p>{obstacle ?? condition}</p>
        </Confirm>
      )}
    </>
  );
}
