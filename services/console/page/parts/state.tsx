import type { ComponentChildren, VNode } from 'preact';
import type { Health, Role, Assessment } from '../../api/protocol.ts';
import { inUserLanguage, t } from '../language.ts';
import { Quote } from './quote.tsx';

const SHAPES: Readonly<Record<Health, string>> = {
  good: 'M8 1a7 7 0 1 0 0 14A7 7 0 0 0 8 1Zm3.2 4.2 1.1 1.1L7 11.6 3.7 8.3l1.1-1.1L7 9.4Z',
  warn: 'M8 1 .3 14.5h15.4Zm-.8 4.8h1.6v4.4H7.2Zm0 5.4h1.6v1.6H7.2Z',
  bad: 'M1.5 1.5h13v13h-13Zm3.8 2.7L4.2 5.3 6.9 8l-2.7 2.7 1.1 1.1L8 9.1l2.7 2.7 1.1-1.1L9.1 8l2.7-2.7-1.1-1.1L8 6.9Z',
  unknown: 'M8 .5.5 8 8 15.5 15.5 8Zm0 2.3L13.2 8 8 13.2 2.8 8Z',
};

/**
 * The coloured icon of a health level. It is hidden from screen readers, so the text next to it must give the same
 * information.
 */
export function Shape({ health }: { readonly health: Health }): VNode {
  return (
    <svg class={`shape ${health}`} viewBox="0 0 16 16" aria-hidden="true">
      <path d={SHAPES[health]} fill-rule="evenodd" />
    </svg>
  );
}

/** Shows a health level as a coloured icon with text. */
export function State({ health, children }: { readonly health: Health; readonly children: ComponentChildren }): VNode {
  return (
    <span class={`state ${health}`}>
      <Shape health={health} />
      <span>{children}</span>
    </span>
  );
}

export function AssessmentState({ assessment: { health, text, quote } }: { readonly assessment: Assessment }): VNode {
  return (
    <State health={health}>
      {inUserLanguage(text)}
      {quote !== undefined && (
        <>
          {' '}
          <Quote>{quote}</Quote>
        </>
      )}
    </State>
  );
}

export function roleName(role: Role): string {
  return { proposer: t('proposer'), acceptor: t('acceptor'), learner: t('learner') }[role];
}

/** A member's name, with the colour of its role. */
export function MemberName({ role, id }: { readonly role: Role; readonly id: number }): VNode {
  return <span class={`member ${role}`}>{`${roleName(role)} ${id}`}</span>;
}
