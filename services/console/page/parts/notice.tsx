/**
 * R15: shows the failures of actions that have no dialog, or whose dialog was closed. Notices belong to the page's
 * frame, so they stay when the view changes.
 */
import type { VNode } from 'preact';
import { useLayoutEffect, useState } from 'preact/hooks';
import type { Failure } from '../../api/protocol.ts';
import { t } from '../language.ts';
import { toFailure } from '../requests.ts';
import { onLoginChange } from '../token.ts';
import { Failed } from './card.tsx';

interface Notice {
  /** The action's name. A new notice replaces an earlier one with the same title. */
  readonly title: string;
  readonly failure: Failure;
  /** True if the request was meant to change something, so that the notice reports its outcome. */
  readonly isAct: boolean;
}

const NOTICES_MAX = 4;

let notices: readonly Notice[] = [];
let redraw: ((notices: readonly Notice[]) => void) | undefined;

function show(next: readonly Notice[]): void {
  notices = next;
  redraw?.(next);
}

onLoginChange(() => show([]));

export function notify(title: string, failure: Failure, isAct = true): void {
  show([...notices.filter((each) => each.title !== title), { title, failure, isAct }].slice(-NOTICES_MAX));
}

export function dismiss(title: string): void {
  show(notices.filter((each) => each.title !== title));
}

/**
 * Reports the result of an action that has no confirmation dialog. A failure shows a notice, and a success removes the
 * notice of an earlier attempt.
 */
export function attempt(title: string, act: Promise<unknown>): void {
  act.then(
    () => dismiss(title),
    (error: unknown) => notify(title, toFailure(error)),
  );
}

export function Notices(): VNode | null {
  const [, setShown] = useState(notices);
  useLayoutEffect(() => {
    redraw = setShown;
  }, []);
  if (notices.length === 0) return null;
  return (
    <div class="floating notices">
      {notices.map(({ title, failure, isAct }) => (
        <div key={title} class="notice">
          <Failed title={title} failure={failure} isAct={isAct} />
          <button type="button" onClick={() => dismiss(title)}>
            {t('Close')}
          </button>
        </div>
      ))}
    </div>
  );
}
