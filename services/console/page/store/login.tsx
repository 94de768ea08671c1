/** The login to a store that has authentication on. It is separate from signing in to the console. */
import type { VNode } from 'preact';
import { useId, useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { Failure } from '../../api/protocol.ts';
import { t } from '../language.ts';
import { Failed } from '../parts/card.tsx';
import { toFailure, logInToStore } from '../requests.ts';
import { currentStoreUser, setStoreUser } from '../token.ts';

/** The button that logs in or out. `store` is the store that verifies the password. */
export function StoreLogin({ store }: { readonly store: string }): VNode {
  const [isOpen, setIsOpen] = useState(false);
  const user = currentStoreUser();
  if (user !== undefined)
    return (
      <button type="button" class="quiet" onClick={() => setStoreUser(undefined)}>
        {t('Log out of the store: ')}
        <bdi>{user.name}</bdi>
      </button>
    );
  return (
    <>
      <button type="button" class="quiet" onClick={() => setIsOpen(true)}>
        {t('Log in to the store')}
      </button>
      {isOpen && <LoginDialog store={store} onClose={() => setIsOpen(false)} />}
    </>
  );
}

function LoginDialog({ store, onClose }: { readonly store: string; readonly onClose: () => void }): VNode {
  const dialog = useRef<HTMLDialogElement>(null);
  const name = useRef<HTMLInputElement>(null);
  const password = useRef<HTMLInputElement>(null);
  const id = useId();
  const [failure, setFailure] = useState<Failure>();
  useLayoutEffect(() => dialog.current?.showModal(), []);
  const submit = (event: Event): void => {
    event.preventDefault();
    const user = { name: name.current?.value ?? '', password: password.current?.value ?? '' };
    logInToStore(store, user).catch((error: unknown) => setFailure(toFailure(error)));
  };
  return (
    <dialog ref={dialog} aria-labelledby={id} onClose={onClose}>
      <h2 id={id}>{t('Log in to the store')}</h2>
      <form class="stack" onSubmit={submit}>
        <p class="hint">
          {t(
            'Use the name and password that you give to etcdctl. The login lasts until you close or reload this page.',
          )}
        </p>
        <label class="store-label">
          {t('User')}
          <input ref={name} autocomplete="username" spellcheck={false} required />
        </label>
        <label class="store-label">
          {t('Password')}
          <input ref={password} type="password" autocomplete="current-password" required />
        </label>
        {failure !== undefined && <Failed failure={failure} />}
        <footer class="row">
          <button type="button" onClick={() => dialog.current?.close()}>
            {t('Cancel')}
          </button>
          <button type="submit" class="primary">
            {t('Log in')}
          </button>
        </footer>
      </form>
    </dialog>
  );
}
