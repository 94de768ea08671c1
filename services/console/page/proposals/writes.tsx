/** Shows the key changes that a slot of a store's log made. */
import type { VNode } from 'preact';
import type { Row, Write } from '../../api/proposals.ts';
import { linkTo } from '../address.ts';
import { t } from '../language.ts';
import { KeyName } from '../store/key-name.tsx';
import { count } from '../units.ts';

type Listed = NonNullable<Row['writes']>;

/** One change, such as `put greeting rev. 17`. If `link` is given, the key links there. */
function Change({
  write: { key, isCut, deleted, revision },
  link,
}: {
  readonly write: Write;
  readonly link?: string | undefined;
}): VNode {
  const name = (
    <bdi class="mono">
      <KeyName name={key} />
      {(isCut || deleted > 1) && '…'}
    </bdi>
  );
  const many = deleted > 1 ? t('{deleted} keys, ', { deleted: count(deleted) }) : '';
  return (
    <span class="proposals-write">
      <span>{deleted > 0 ? t('delete') : t('put')}</span> {link === undefined ? name : <a href={link}>{name}</a>}{' '}
      <span class="muted">{many + t('rev. {revision}', { revision })}</span>
    </span>
  );
}

/** A summary for a list row: the newest change, and whether there are more. */
export function FirstWrite({ writes: { list, hasMore } }: { readonly writes: Listed }): VNode {
  const [write, ...rest] = list;
  return (
    <span class="proposals-write">
      {write !== undefined && <Change write={write} />}{' '}
      {rest.length > 0 && <span class="muted">{hasMore ? t('and more') : `+${rest.length}`}</span>}
    </span>
  );
}

/** The full list of changes. Each links to the value that it wrote or deleted. */
export function Writes({ writes: { store, list, hasMore } }: { readonly writes: Listed }): VNode {
  const linkOf = ({ key, isCut, deleted, revision }: Write): string | undefined =>
    isCut || deleted > 1 ? undefined : linkTo('store', { store, key, rev: String(revision - deleted) });
  return (
    <ol class="proposals-writes">
      {list.map((write) => (
        <li key={`${write.revision} ${write.key}`}>
          <Change write={write} link={linkOf(write)} />
        </li>
      ))}
      {hasMore && <li class="muted">{t('and more|below a list')}</li>}
    </ol>
  );
}
