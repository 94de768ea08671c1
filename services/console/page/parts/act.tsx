import type { ComponentChildren, VNode } from 'preact';
import { useId, useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { Failure, Right } from '../../api/protocol.ts';
import { t } from '../language.ts';
import { failureOf } from '../requests.ts';
import { useSession } from '../session.ts';
import { Failed } from './card.tsx';
import { dismiss, notify } from './notice.tsx';

interface ConfirmProps {
  readonly title: string;
  /** The words on the button that does it. */
  readonly label: string;
  /** Undefined while it cannot be done, as before its preview is there. */
  readonly run: (() => Promise<unknown>) | undefined;
  readonly onClose: () => void;
  /** What it waits for, if that can take long. */
  readonly waiting?: string;
  /** What it means. */
  readonly children: ComponentChildren;
}

/** Asks once before an act. It closes when the act is done, and stays with the cause when it fails. If it was closed before, the frame shows the cause. */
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
      if (dialog.current?.open !== true) return notify(title, failureOf(error));
      setFailure(failureOf(error));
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
  /** For screen readers, where many buttons have the same words. */
  readonly label?: string;
  readonly children: ComponentChildren;
}

/** A button that is off, and says why, where the user lacks the right. The server checks again. */
export function ActButton({ right, onClick, class: name, label, children }: ActButtonProps): VNode {
  const { rights } = useSession();
  const may = rights.includes(right);
  const why = t('This needs the right "{right}": see --allow of the console.', { right });
  // A title alone reaches neither a keyboard nor a finger.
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
