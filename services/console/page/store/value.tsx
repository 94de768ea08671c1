/** Displays a value, and the difference between two values. */
import { structuredPatch } from 'diff';
import type { VNode } from 'preact';
import { useMemo } from 'preact/hooks';
import { isCrlf, splitAtInvisible } from '../../api/characters.ts';
import type { Field, Version } from '../../api/store.ts';
import { t } from '../language.ts';
import { andMore, count, size } from '../units.ts';

const DIFF_LINES = 400;
/** If more lines than this differ, the diff gives up looking for common lines. */
const EDITS_MAX = 1_000;

/** The maximum number of code points listed for one run of invisible characters. */
const NAMED_MAX = 8;

/**
 * Shows stored text. Invisible characters are replaced by their code points, in a box that no literal text can imitate.
 */
export function Stored({ text }: { readonly text: string }): VNode {
  const nameOf = (character: string): string =>
    `U+${(character.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, '0')}`;
  const marked = (run: readonly string[], at: number): VNode => (
    <bdi key={at} class="store-invisible">
      {run.slice(0, NAMED_MAX).map(nameOf).join(' ')}
      {run.length > NAMED_MAX && ` ${andMore(run.length - NAMED_MAX)}`}
    </bdi>
  );
  return <>{splitAtInvisible(text).map((part, at) => (at % 2 === 0 ? part : marked(Array.from(part), at)))}</>;
}

export function Value({ version }: { readonly version: Version }): VNode {
  const { fields, text, form, bytes, isCut } = version;
  if (bytes === 0) return <p class="empty">{t('The value is empty.')}</p>;
  return (
    <>
      {isCut && (
        <p class="store-note">
          {t('Only a part of these {bytes} is shown. synodctl kv get prints all of it.', { bytes: size(bytes) })}
        </p>
      )}
      <div class={`store-value store-${form}`} role="group" aria-label={t('Value')} tabIndex={0}>
        {fields === undefined ? (
          <pre>
            <Stored text={text} />
          </pre>
        ) : (
          <Fields fields={fields} />
        )}
      </div>
      {form === 'text' && isCrlf(text) && <p class="hint">{t('Its lines end with CRLF.')}</p>}
      {fields?.some(({ name }) => name.startsWith('#')) === true && (
        <p class="hint">{t('Protobuf stores no names: #2 is field 2 of this kind, for most kinds its spec.')}</p>
      )}
    </>
  );
}

function Fields({ fields }: { readonly fields: readonly Field[] }): VNode {
  return (
    <ul class="store-fields">
      {fields.map(({ name, value, fields: inner }, at) => (
        <li key={at}>
          {inner === undefined ? (
            <>
              <span class="store-field">
                <Stored text={name} />:
              </span>{' '}
              <Stored text={value ?? ''} />
            </>
          ) : (
            <details open={name !== 'managedFields'}>
              <summary class="store-field">{name}</summary>
              <Fields fields={inner} />
            </details>
          )}
        </li>
      ))}
    </ul>
  );
}

/** Returns the lines of a diff. Each starts with `-`, `+` or a space, and a line that starts with `@` begins a hunk. */
function linesOf(before: string, after: string): string[] {
  // If both values use CRLF throughout, hide the carriage returns, since they cannot be the difference.
  if (isCrlf(before) && isCrlf(after)) return linesOf(before.replaceAll('\r', ''), after.replaceAll('\r', ''));
  const ended = (text: string): string => (text === '' ? '' : `${text}\n`);
  const options = { context: 3, maxEditLength: EDITS_MAX };
  const patch = structuredPatch('', '', ended(before), ended(after), '', '', options);
  if (patch === undefined)
    return [...before.split('\n').map((line) => `-${line}`), ...after.split('\n').map((line) => `+${line}`)];
  return patch.hunks.flatMap(({ oldStart, lines }) => (oldStart > 1 ? [`@${oldStart}`, ...lines] : lines));
}

interface DiffProps {
  readonly before: string;
  readonly after: string;
  /** The labels of the two values. */
  readonly names: readonly [string, string];
  /** True if `before` and `after` are truncated. */
  readonly isCut?: boolean;
  /** True if the values are known to differ, even if these texts are equal. */
  readonly differ?: boolean;
}

export function Diff({ before, after, names, isCut = false, differ = false }: DiffProps): VNode {
  const lines = useMemo(() => linesOf(before, after), [before, after]);
  const left = count(lines.length - DIFF_LINES);
  return (
    <figure class="store-diff">
      <figcaption class="row">
        <span class="store-removed">− {names[0]}</span>
        <span class="store-added">+ {names[1]}</span>
        {isCut && <span>{t('Only a part of the values is compared.')}</span>}
      </figcaption>
      <div class="store-value" role="group" aria-label={t('Difference')} tabIndex={0}>
        {lines.length === 0 && (
          <p class="muted">
            {differ ? t('The values differ, but not in this form. Try another one.') : t('No difference.')}
          </p>
        )}
        {lines.slice(0, DIFF_LINES).map((line, at) => {
          const rest = line.slice(1);
          if (line.startsWith('-'))
            return (
              <del key={at}>
                − <Stored text={rest} />
              </del>
            );
          if (line.startsWith('+'))
            return (
              <ins key={at}>
                + <Stored text={rest} />
              </ins>
            );
          return (
            <p key={at} class="muted">
              {line.startsWith('@') ? t('⋯ line {rest}', { rest }) : <Stored text={`  ${rest}`} />}
            </p>
          );
        })}
        {lines.length > DIFF_LINES && <p>{t('{left} more lines are not shown.', { left })}</p>}
      </div>
    </figure>
  );
}
