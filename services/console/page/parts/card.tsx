import type { ComponentChildren, VNode } from 'preact';
import { useId } from 'preact/hooks';
import type { Failure } from '../../api/protocol.ts';
import { t } from '../language.ts';
import { isFinal } from '../requests.ts';
import type { Loaded } from '../requests.ts';
import { Quote } from './quote.tsx';
import { State } from './state.tsx';

interface CardProps {
  readonly title: ComponentChildren;
  /** One sentence that explains how to read the card. */
  readonly hint?: string;
  /** Controls beside the title. */
  readonly tools?: ComponentChildren;
  readonly class?: string;
  readonly children: ComponentChildren;
}

export function Card({ title, hint, tools, class: name = '', children }: CardProps): VNode {
  const id = useId();
  return (
    <section class={`card ${name}`} aria-labelledby={id}>
      <header>
        <h2 id={id}>{title}</h2>
        {tools !== undefined && <div class="row">{tools}</div>}
      </header>
      {hint !== undefined && <p class="hint">{hint}</p>}
      {children}
    </section>
  );
}

/** A container that scrolls horizontally, also by keyboard, when its content is too wide for the screen. */
export function Scroll({ label, children }: { readonly label: string; readonly children: ComponentChildren }): VNode {
  return (
    <div class="scroll" role="group" aria-label={label} tabIndex={0}>
      {children}
    </div>
  );
}

const TRANSLATED_CODES = [
  'INVALID_ARGUMENT',
  'OUT_OF_RANGE',
  'PERMISSION_DENIED',
  'UNAUTHENTICATED',
  'NOT_FOUND',
  'ALREADY_EXISTS',
  'ABORTED',
  'FAILED_PRECONDITION',
  'RESOURCE_EXHAUSTED',
  'UNAVAILABLE',
  'DEADLINE_EXCEEDED',
] as const;

/**
 * Shows why a request failed. Error messages from members and the server are in English, so the Chinese page adds a
 * sentence for the error code. In English that sentence is empty.
 */
function Cause({ failure: { code, message, isOwn } }: { readonly failure: Failure }): VNode {
  if (isOwn === true) return <State health="bad">{message}</State>;
  return (
    <State health="bad">
      {t(`|${TRANSLATED_CODES.find((each) => each === code) ?? 'UNKNOWN'}`)}
      <Quote>{message}</Quote>
    </State>
  );
}

interface FailedProps {
  readonly failure: Failure;
  /** Names what failed, for when the context does not make it clear. */
  readonly title?: string;
  /** True if the request was meant to change something. The message then says whether it may have taken effect. */
  readonly isAct?: boolean;
}

export function Failed({ failure, title, isAct = false }: FailedProps): VNode {
  const outcome =
    failure.outcome === 'none'
      ? t('Nothing was changed.')
      : t('The outcome is unknown: it may have taken effect, or still may.');
  return (
    <p class="failed" role="alert">
      {title !== undefined && <strong>{title}</strong>}
      <Cause failure={failure} />
      {isAct && <span>{outcome}</span>}
    </p>
  );
}

/** Renders a response once it has arrived. A stale one stays visible, greyed out and marked as out of date. */
export function Await<T>({
  loaded,
  children,
}: {
  readonly loaded: Loaded<T>;
  readonly children: (value: T) => ComponentChildren;
}): VNode {
  const { value, failure } = loaded;
  if (value === undefined)
    return failure === undefined ? <p class="empty">{t('Loading …')}</p> : <Failed failure={failure} />;
  return (
    <>
      {failure !== undefined && (
        <p class="failed floating" role="alert">
          <Cause failure={failure} />
          <span>
            {t('What you see is out of date.')}
            {!isFinal(failure) && t(' Trying again …')}
          </span>
        </p>
      )}
      <div class={failure === undefined ? 'stack' : 'stack stale'}>{children(value)}</div>
    </>
  );
}
