/** The name of a log, or of the store whose log it is, as a link to its proposals. */
import type { VNode } from 'preact';
import { linkTo } from '../address.ts';
import { t } from '../language.ts';

interface LogLinkProps {
  readonly log: string;
  readonly store: string | undefined;
  readonly class?: string;
}

export function LogLink({ log, store, class: name }: LogLinkProps): VNode {
  return (
    <a class={name} href={linkTo('proposals', { log })} title={log}>
      {store !== undefined && t('store ')}
      <bdi>{store ?? log}</bdi>
    </a>
  );
}
