/** Components and helpers that the cards of the Store view share. */
import type { ComponentChildren, VNode } from 'preact';
import { linkTo, useAddress } from '../address.ts';
import { t } from '../language.ts';
import { Await } from '../parts/card.tsx';
import { Quote } from '../parts/quote.tsx';
import { State } from '../parts/state.tsx';
import { RequestError, toFailure } from '../requests.ts';
import type { Loaded } from '../requests.ts';

/** Like `Await`, but also explains what a store's error means. */
export function Answer<T>({
  loaded,
  children,
}: {
  readonly loaded: Loaded<T>;
  readonly children: (value: T) => ComponentChildren;
}): VNode {
  const { value, failure } = loaded;
  if (value !== undefined || failure === undefined || failure.isOwn === true)
    return <Await loaded={loaded}>{children}</Await>;
  const isUnreachable = ['UNAVAILABLE', 'DEADLINE_EXCEEDED'].includes(failure.code);
  const refusals: Readonly<Record<string, string>> = {
    UNAUTHENTICATED: t('The store wants a valid login.'),
    PERMISSION_DENIED: t(
      'Your store user may not read this. Log in as another user, or search for a prefix that yours may read.',
    ),
  };
  const other = isUnreachable ? t('The store does not answer.') : t('This cannot be shown.');
  return (
    <p class="failed" role="alert">
      <State health="bad">{refusals[failure.code] ?? other}</State>
      <span class="store-wrap">
        <Quote>{failure.message}</Quote>
      </span>
      {isUnreachable && (
        <span>
          {t('Trying again. ')}
          <a href={linkTo('overview')}>{t('See whether clients can read and write.')}</a>
        </span>
      )}
    </p>
  );
}

/** Wraps a conditional write, and translates its conflict error into the user's language. */
export function guarded(write: Promise<unknown>): Promise<unknown> {
  return write.catch((error: unknown) => {
    const failure = toFailure(error);
    if (failure.code !== 'ABORTED' || failure.outcome !== 'none') throw error;
    const message = t('{message}|write conflict', { message: failure.message });
    throw new RequestError({ ...failure, message, isOwn: true });
  });
}

interface PagerProps {
  readonly next: string | undefined;
  /** The text of the link to the next page. */
  readonly label?: string;
  /** A summary of the current page, such as the number of keys. */
  readonly children: ComponentChildren;
}

export function Pager({ next, label = t('Next page'), children }: PagerProps): VNode {
  const { params } = useAddress();
  return (
    <div class="store-pager">
      <span class="hint">{children}</span>
      {params['from'] !== undefined && <a href={linkTo('store', { ...params, from: undefined })}>{t('First page')}</a>}
      {next !== undefined && <a href={linkTo('store', { ...params, from: next })}>{label}</a>}
    </div>
  );
}
