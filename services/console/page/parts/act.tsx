import type { ComponentChildren, VNode } from 'preact';
import { useId, useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { Failure, Right } from '../../api/protocol.ts';
import { t } from '../language.ts';
import { toFailure } from '../requests.ts';
import { useSession } from '../session.ts';
import { Failed } from './card.tsx';
import { dismiss, notify } from './notice.tsx';

interface ConfirmProps {
  readonly title: string;
  /** The label of the confirm button. */
  readonly label: string;
  /** Performs the action. Undefined while that is not possible yet, for example before the preview has arrived. */
  readonly run: (() => Promise<unknown>) | undefined;
  readonly onClose: () => void;
  /** A message to show while a slow action runs. */
  readonly waiting?: string;
  /** An explanation of what the action will do. */
  readonly children: ComponentChildren;
}

/**
 * A confirmation dialog for an action. It closes on success, and stays open with the error on failure. If the user has
 * already closed it, the error appears as a notice instead.
 */
export function Confirm({ title, label, run, onClose, waiting, children }: ConfirmProps): VNode {
  const dialog = useRef<HTMLDialogElement>(null);
  const id = useId();
  const [isBusy, setIsBusy] = useState(false);
  const [failure, setFailure] = useState<Failure>();
  useLayoutEffect(() => dialog.current?.showModal(), []);
  const close = (): void => dialog.current?.close();
  const act = (): void => {
    if (run === undefined || isBusy) return;
    setIsBusy(true);
    setFailure(undefined);
    const done = (): void => {
      dismiss(title);
      close();
    };
    run().then(done, (error: unknown) => {
      if (dialog.current?.open !== true) return notify(title, toFailure(error));
      setFailure(toFailure(error));
      setIsBusy(false);
    });
  };
  return (
    <dialog ref={dialog} aria-labelledby={id} onClose={onClose}>
      <h2 id={id}>{title}</h2>
      <div class="stack">
        {children}
        {failure !== undefined && <Failed failure={failure} isAct />}
      </div>
      <footer class="row">
        {isBusy && waiting !== undefined && <p role="status">{waiting}</p>}
        <button type="button" onClick={close}>
          {isBusy ? t('Close; it continues') : t('Cancel')}
        </button>
        <button type="button" class="danger" aria-disabled={run === undefined || isBusy} onClick={act}>
          {isBusy ? `${label} …` : label}
        </button>
      </footer>
    </dialog>
  );
}

interface ActButtonProps {
  readonly right: Right;
  readonly onClick: () => void;
  readonly class?: string;
  /** A label for screen readers, for when many buttons have the same text. */
  readonly label?: string;
  readonly children: ComponentChildren;
}

/**
 * A button for an action. If the user lacks the right, it looks disabled and explains why. The server checks the right
 * as well.
 */
export function ActButton({ right, onClick, class: name, label, children }: ActButtonProps): VNode {
  const { rights } = useSession();
  const may = rights.includes(right);
  const why = t('This needs the right "{right}": see --allow of the console.', { right });
  // Show the reason on a click too, because keyboard and touch users cannot see a tooltip.
  const refuse = (): void =>
    notify(t('Not allowed'), { code: 'PERMISSION_DENIED', message: why, outcome: 'none', isOwn: true });
  return (
    <button
      type="button"
      class={name}
      aria-label={label}
      aria-disabled={!may}
      title={may ? undefined : why}
      onClick={may ? onClick : refuse}
    >
      {children}
    </button>
  );
}
