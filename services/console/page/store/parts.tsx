/** What the cards of this view share. */
import type { ComponentChildren, VNode } from 'preact';
import { linkTo, useAddress } from '../address.ts';
import { t } from '../language.ts';
import { Await } from '../parts/card.tsx';
import { Quote } from '../parts/quote.tsx';
import { State } from '../parts/state.tsx';
import { RequestError, failureOf } from '../requests.ts';
import type { Loaded } from '../requests.ts';
import { count } from '../units.ts';

/** As `Await`, and says what a store's failure means. */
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
    UNAUTHENTICATED: t('The store wants a valid login.', '存储要求有效的登录。'),
    PERMISSION_DENIED: t(
      'Your store user may not read this. Log in as another user, or search for a prefix that yours may read.',
      '你的存储用户无权读取此内容。请以其他用户登录，或搜索你有权读取的前缀。',
    ),
  };
  const other = isUnreachable
    ? t('The store does not answer.', '存储没有应答。')
    : t('This cannot be shown.', '无法显示。');
  return (
    <p class="failed" role="alert">
      <State health="bad">{refusals[failure.code] ?? other}</State>
      <span class="store-wrap">
        <Quote>{failure.message}</Quote>
      </span>
      {isUnreachable && (
        <span>
          {t('Trying again. ', '正在重试。')}
          <a href={linkTo('overview')}>{t('See whether clients can read and write.', '查看客户端能否读写。')}</a>
        </span>
      )}
    </p>
  );
}

/** For a write that the server makes only if the key is unchanged. It rejects with the conflict in the user's language. */
export function guarded(write: Promise<unknown>): Promise<unknown> {
  return write.catch((error: unknown) => {
    const failure = failureOf(error);
    if (failure.code !== 'ABORTED' || failure.outcome !== 'none') throw error;
    const message = t(failure.message, '这个键已被他人创建、修改或删除，请重新查看。');
    throw new RequestError({ ...failure, message, isOwn: true });
  });
}

interface PagerProps {
  readonly next: string | undefined;
  /** The words of the link to `next`. */
  readonly label?: string;
  /** What this page holds. */
  readonly children: ComponentChildren;
}

export function Pager({ next, label = t('Next page', '下一页'), children }: PagerProps): VNode {
  const { params } = useAddress();
  return (
    <div class="store-pager">
      <span class="hint">{children}</span>
      {params['from'] !== undefined && (
        <a href={linkTo('store', { ...params, from: undefined })}>{t('First page', '第一页')}</a>
      )}
      {next !== undefined && <a href={linkTo('store', { ...params, from: next })}>{label}</a>}
    </div>
  );
}

/** `1 key`, `2 keys`; in Chinese with the noun's measure word. */
export function counted(n: number, en: string, zh: string): string {
  return t(`${count(n)} ${en}${n === 1 ? '' : 's'}`, `${count(n)} ${zh}`);
}
