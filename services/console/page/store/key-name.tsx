/**
 * Displays and edits keys as literal text, with non-text bytes set apart. The API and the URL use the escaped form
 * instead.
 */
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { escapeKey, unescapeKey, splitAtBytes } from '../../api/characters.ts';
import { t } from '../language.ts';
import { Stored } from './value.tsx';

/** Shows a key. Bytes that are not visible text appear in a box, so that no literal text can imitate them. */
export function KeyName({ name }: { readonly name: string }): VNode {
  return (
    <>
      {splitAtBytes(name).map((part, at) =>
        at % 2 === 0 ? (
          <Stored key={at} text={part} />
        ) : (
          <bdi key={at} class="store-invisible">
            {part}
          </bdi>
        ),
      )}
    </>
  );
}

interface KeyField {
  /** What the text field shows. */
  readonly text: string;
  readonly onText: (text: string) => void;
  /** The checkbox that makes escape sequences in the text stand for bytes. */
  readonly mode: VNode;
}

/** Provides the state of a text field that edits `key`. A key with non-text bytes is always shown in escaped form. */
export function useKeyField(key: string, onKey: (key: string) => void): KeyField {
  const plain = unescapeKey(key);
  const [wantsBytes, setWantsBytes] = useState(false);
  const isBytes = wantsBytes || plain === undefined;
  const text = isBytes ? key : plain;
  const change = (typed: string, asBytes: boolean): void => {
    setWantsBytes(asBytes);
    onKey(asBytes ? typed : escapeKey(typed));
  };
  const mode = (
    <label>
      <input type="checkbox" checked={isBytes} onChange={(event) => change(text, event.currentTarget.checked)} />
      <span>
        {t('Bytes, with escapes such as ')}
        <code>{String.raw`\xff \\`}</code>
      </span>
    </label>
  );
  return { text, onText: (typed) => change(typed, isBytes), mode };
}
