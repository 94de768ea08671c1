/** The outcome of an act that has no dialog, or none any more. It belongs to the frame, so that it outlasts the view (R15). */
import type { VNode } from 'preact';
import { useLayoutEffect, useState } from 'preact/hooks';
import type { Failure } from '../../api/protocol.ts';
import { t } from '../language.ts';
import { failureOf } from '../requests.ts';
import { Failed } from './card.tsx';

let show: ((failure: Failure) => void) | undefined;

export function notify(failure: Failure): void {
  show?.(failure);
}

/** For an act without a question of its own. */
export function attempt(act: Promise<unknown>): void {
  act.catch((error: unknown) => notify(failureOf(error)));
}

export function Notice(): VNode | null {
  const [failure, setFailure] = useState<Failure>();
  useLayoutEffect(() => {
    show = setFailure;
  }, []);
  if (failure === undefined) return null;
  return (
    <div class="floating notice">
      <Failed failure={failure} isAct />
      <button type="button" onClick={() => setFailure(undefined)}>
        {t('Close', '关闭')}
      </button>
    </div>
  );
}
