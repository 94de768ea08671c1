/** Small components that several cards of the Members view share. */
import type { ComponentChildren, VNode } from 'preact';
import type { MemberRow, Verb } from '../../api/members.ts';
import { keyOf } from '../../api/overview.ts';
import type { Health } from '../../api/protocol.ts';
import { linkTo } from '../address.ts';
import { t } from '../language.ts';
import { Scroll } from '../parts/card.tsx';
import { Quote } from '../parts/quote.tsx';
import { MemberName } from '../parts/state.tsx';
import { count, moment, size } from '../units.ts';

export const NONE = '–';

/** Renders a member's notes, followed by its injected faults. */
export function notesOf({ notes, faults }: Pick<MemberRow, 'notes' | 'faults'>): VNode[] {
  return [
    ...notes.map((note) => <Quote key={note}>{note}</Quote>),
    ...faults.map((fault) => (
      <span key={fault}>
        {t('injected fault: ')}
        <Quote>{fault}</Quote>
      </span>
    )),
  ];
}

/** A link to a member's detail page. `at` selects a standby by its address. */
export function MemberLink({
  role,
  id,
  at,
}: Pick<MemberRow, 'role' | 'id'> & { readonly at?: string | undefined }): VNode {
  return (
    <a class={`members-link ${role}`} href={linkTo('members', { member: keyOf({ role, id }), at })}>
      <MemberName role={role} id={id} />
    </a>
  );
}

/**
 * A progress bar, coloured only if `health` shows a problem. It is hidden from screen readers, so the text next to it
 * must give the same information.
 */
export function Bar({
  part,
  of,
  health = 'good',
}: {
  readonly part: number;
  readonly of: number;
  readonly health?: Health;
}): VNode {
  return (
    <span class={`members-bar ${health === 'good' ? '' : health}`} aria-hidden="true">
      <span style={{ width: `${Math.min(100, (100 * part) / Math.max(1, of))}%` }} />
    </span>
  );
}

export function Journal({ row: { journal } }: { readonly row: MemberRow }): VNode {
  if (journal === undefined) return <>{NONE}</>;
  const [bytes, most] = [size(journal.bytes), size(journal.bytesMax)];
  return (
    <span class="members-filled">
      <Bar part={journal.bytes} of={journal.bytesMax} health={journal.health} />
      {t('{bytes} of {most}', { bytes, most })}
    </span>
  );
}

export function lagText({ lag }: MemberRow): string {
  if (lag === undefined) return NONE;
  if (lag.slots === 0) return t('none');
  return lag.slots === 1
    ? t('{slots} slot, most in {log}', { slots: count(lag.slots), log: lag.log })
    : t('{slots} slots, most in {log}', { slots: count(lag.slots), log: lag.log });
}

/** `2026-12-27 16:20`, in the browser's time zone. */
export function dateText(atMs: number): string {
  return moment(atMs).slice(0, 16);
}

export function firstLogs(logsMax: number): string {
  return t('The console looks only at the first {logsMax} logs by name.', { logsMax });
}

export function verbName(verb: Verb): string {
  return {
    replace: t('Replace'),
    add: t('Add'),
    remove: t('Remove'),
    quorum: t('Set'),
  }[verb];
}

interface TableProps {
  readonly label: string;
  readonly heads: readonly string[];
  readonly children: ComponentChildren;
}

export function Table({ label, heads, children }: TableProps): VNode {
  return (
    <Scroll label={label}>
      <table>
        <thead>
          <tr>
            {heads.map((head) => (
              <th key={head} scope="col">
                {head}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>{children}</tbody>
      </table>
    </Scroll>
  );
}
