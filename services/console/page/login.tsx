/** The sign-in form, and the sign-out button. */
import type { VNode } from 'preact';
import { useId, useRef, useState } from 'preact/hooks';
import type { Failure } from '../api/protocol.ts';
import { t } from './language.ts';
import { Failed } from './parts/card.tsx';
import { Notices } from './parts/notice.tsx';
import { toFailure, signIn } from './requests.ts';
import { currentToken, setToken } from './token.ts';

function TokenForm(): VNode {
  const field = useRef<HTMLInputElement>(null);
  const id = useId();
  const [failure, setFailure] = useState<Failure>();
  const submit = (event: Event): void => {
    event.preventDefault();
    // Accept the whole sign-in URL as well as a bare token.
    const token = (field.current?.value ?? '').trim().replace(/^http.*#token=/, '');
    signIn(token).catch((error: unknown) => setFailure(toFailure(error)));
  };
  return (
    <form class="stack" onSubmit={submit}>
      <p id={id} class="hint">
        {t('The token is in the address that the console printed when it started, unless its operator has set one.')}
      </p>
      <label>
        {t('Token')}
        <input
          ref={field}
          type="password"
          autocomplete="current-password"
          aria-describedby={id}
          pattern=" *[!-~]+ *"
          required
        />
      </label>
      {failure !== undefined && <Failed failure={failure} />}
      <div class="row">
        <button type="submit" class="primary">
          {t('Sign in')}
        </button>
      </div>
    </form>
  );
}

/**
 * Replaces the whole page until the user signs in. `why` is the server's error, which tells a user with a certificate
 * what is wrong with it.
 */
export function LoginPage({ why }: { readonly why: string }): VNode {
  return (
    <main class="login">
      <div class="card stack">
        <h1>{t('Sign in to Synod')}</h1>
        <TokenForm />
        <details class="hint">
          <summary>{t('What the server said')}</summary>
          <span lang="en">{why}</span>
        </details>
      </div>
      <Notices />
    </main>
  );
}

/** The sign-out button. It is hidden for users who signed in with a certificate, since they cannot sign out. */
export function LogoutButton(): VNode | null {
  if (currentToken() === undefined) return null;
  return (
    <button type="button" class="quiet" onClick={() => setToken(undefined)}>
      {t('Sign out')}
    </button>
  );
}
