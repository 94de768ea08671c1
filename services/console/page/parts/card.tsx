import type { ComponentChildren, VNode } from 'preact';
import { useId } from 'preact/hooks';
import type { Failure } from '../../api/protocol.ts';
import { isChinese, t } from '../language.ts';
import { isFinal } from '../requests.ts';
import type { Loaded } from '../requests.ts';
import { Quote } from './quote.tsx';
import { State } from './state.tsx';

interface CardProps {
  readonly title: ComponentChildren;
  /** One sentence on how to read it. */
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

/** What is too wide for a small screen scrolls in here, by keyboard too. */
export function Scroll({ label, children }: { readonly label: string; readonly children: ComponentChildren }): VNode {
  return (
    <div class="scroll" role="group" aria-label={label} tabIndex={0}>
      {children}
    </div>
  );
}

const CAUSES_ZH: Readonly<Record<string, string>> = {
  INVALID_ARGUMENT: '输入有误。',
  OUT_OF_RANGE: '所要的内容超出范围。',
  PERMISSION_DENIED: '没有权限。',
  UNAUTHENTICATED: '需要有效的登录。',
  NOT_FOUND: '找不到所要的内容。',
  ALREADY_EXISTS: '已经是这样了。',
  ABORTED: '情况已经变化，请重新查看。',
  FAILED_PRECONDITION: '目前的状态不允许这样做。',
  RESOURCE_EXHAUSTED: '超出了限额。',
  UNAVAILABLE: '暂时得不到应答。',
  DEADLINE_EXCEEDED: '等待应答超时。',
};

/** What members and the server say of a failure is English, so the Chinese page goes by its code. */
function Cause({ failure: { code, message, isOwn } }: { readonly failure: Failure }): VNode {
  if (isOwn === true) return <State health="bad">{message}</State>;
  return (
    <State health="bad">
      {isChinese() && (CAUSES_ZH[code] ?? '出错了。')}
      <Quote>{message}</Quote>
    </State>
  );
}

interface FailedProps {
  readonly failure: Failure;
  /** What has failed, where nothing else says so. */
  readonly title?: string;
  /** The request was to change something, so its outcome matters. */
  readonly isAct?: boolean;
}

export function Failed({ failure, title, isAct = false }: FailedProps): VNode {
  const outcome =
    failure.outcome === 'none'
      ? t('Nothing was changed.', '没有任何改动。')
      : t(
          'The outcome is unknown: it may have taken effect, or still may.',
          '结果未知：可能已经生效，也可能稍后生效。',
        );
  return (
    <p class="failed" role="alert">
      {title !== undefined && <strong>{title}</strong>}
      <Cause failure={failure} />
      {isAct && <span>{outcome}</span>}
    </p>
  );
}

/** Draws an answer once it is there. One that is out of date stays, greyed, and says so. */
export function Await<T>({
  loaded,
  children,
}: {
  readonly loaded: Loaded<T>;
  readonly children: (value: T) => ComponentChildren;
}): VNode {
  const { value, failure } = loaded;
  if (value === undefined)
    return failure === undefined ? <p class="empty">{t('Loading …', '加载中……')}</p> : <Failed failure={failure} />;
  return (
    <>
      {failure !== undefined && (
        <p class="failed floating" role="alert">
          <Cause failure={failure} />
          <span>
            {t('What you see is out of date.', '当前显示的内容已过时。')}
            {!isFinal(failure) && t(' Trying again …', '正在重试……')}
          </span>
        </p>
      )}
      <div class={failure === undefined ? 'stack' : 'stack stale'}>{children(value)}</div>
    </>
  );
}
