/** The page's entry point and frame: navigation between views, language and theme. */
import { render } from 'preact';
import type { VNode } from 'preact';
import { useEffect, useErrorBoundary, useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { Session } from '../api/session.ts';
import { linkTo, useAddress } from './address.ts';
import { isChinese, inUserLanguage, t } from './language.ts';
import { LogoutButton, LoginPage } from './login.tsx';
import { MembersView } from './members/view.tsx';
import { OverviewView } from './overview/view.tsx';
import { Await, Failed } from './parts/card.tsx';
import { Notices, notify } from './parts/notice.tsx';
import { PlayView } from './play/view.tsx';
import { prefer, preferred } from './preferences.ts';
import { ProposalsView } from './proposals/view.tsx';
import { toFailure, isFinal, signIn, useQuery } from './requests.ts';
import { SessionContext } from './session.ts';
import { StoreView } from './store/view.tsx';
import { currentStoreUser, currentToken, onLoginChange, takeFromAddress } from './token.ts';
import { OTHER_LANGUAGE_NAME } from './zh.ts';

/** How many times to try signing in with the token from a link, and the delay between tries. */
const SIGN_IN_TRIES = 3;
const SIGN_IN_AGAIN_MS = 2_000;

interface View {
  readonly name: string;
  readonly title: string;
  readonly Body: () => VNode;
}

function viewsOf({ source, rights }: Session): View[] {
  const recorded = [
    { name: 'overview', title: t('Overview'), Body: OverviewView },
    { name: 'proposals', title: t('Proposals'), Body: ProposalsView },
  ];
  if (source === 'recording') return recorded;
  return [
    ...recorded,
    { name: 'store', title: t('Store'), Body: StoreView },
    { name: 'members', title: t('Members'), Body: MembersView },
    ...(rights.includes('faults') ? [{ name: 'play', title: t('Try to break it'), Body: PlayView }] : []),
  ];
}

/** An error boundary, so that the navigation keeps working if a view throws. */
function Guarded({ Body }: Pick<View, 'Body'>): VNode {
  const [error] = useErrorBoundary((thrown) => reportError(thrown)) as [unknown, unknown];
  if (error === undefined) return <Body />;
  const message = `${t('This view has a bug:')} ${error instanceof Error ? error.message : ''}`;
  return <Failed failure={{ code: 'INTERNAL', message, outcome: 'none', isOwn: true }} />;
}

function Preferences({ onChange }: { readonly onChange: () => void }): VNode {
  const isDark = preferred('theme') === 'dark';
  const switchLanguage = (): void => {
    prefer('language', isChinese() ? 'en' : 'zh');
    onChange();
  };
  const switchTheme = (): void => {
    prefer('theme', isDark ? 'light' : 'dark');
    onChange();
  };
  return (
    <div class="row">
      <button type="button" class="quiet" lang={isChinese() ? 'en' : 'zh-CN'} onClick={switchLanguage}>
        {OTHER_LANGUAGE_NAME[preferred('language')]}
      </button>
      <button type="button" class="quiet" onClick={switchTheme}>
        {isDark ? t('Light') : t('Dark')}
      </button>
      <LogoutButton />
    </div>
  );
}

function Frame({ session }: { readonly session: Session }): VNode {
  const [, setChanges] = useState(0);
  const views = viewsOf(session);
  const wanted = useAddress().view || 'overview';
  const view = views.find(({ name }) => name === wanted);
  const main = useRef<HTMLElement>(null);
  useEffect(() => {
    document.title = view === undefined ? 'Synod' : `${view.title} · Synod`;
  }, [view?.title]);
  const first = useRef<string | undefined>(wanted);
  useEffect(() => {
    // Move the focus when the view changes, because a screen reader does not notice the change otherwise.
    if (first.current === wanted) return;
    first.current = undefined;
    main.current?.focus({ preventScroll: true });
    scrollTo(0, 0);
  }, [wanted]);
  return (
    <SessionContext.Provider value={session}>
      <header class="top">
        <button type="button" class="skip" onClick={() => main.current?.focus()}>
          {t('Skip to the content')}
        </button>
        <a class="brand" href={linkTo('overview')}>
          <img src="icon.svg" alt="" width="24" height="24" />
          Synod
        </a>
        <nav aria-label={t('Views')}>
          {views.map(({ name, title }) => (
            <a key={name} href={linkTo(name)} aria-current={name === wanted ? 'page' : undefined}>
              {title}
            </a>
          ))}
        </nav>
        <span class="source" title={inUserLanguage(session.name)}>
          {inUserLanguage(session.name)}
          {session.rights.length === 0 && ` · ${t('read-only')}`}
        </span>
        <Preferences onChange={() => setChanges((changes) => changes + 1)} />
      </header>
      <main ref={main} tabIndex={-1} class="stack" aria-label={view?.title}>
        {view === undefined ? (
          <h1>{t('This console has no such view.')}</h1>
        ) : (
          <Guarded key={view.name} Body={view.Body} />
        )}
        <Notices />
      </main>
    </SessionContext.Provider>
  );
}

function Entrance(): VNode {
  const session = useQuery('session', {});
  if (session.value !== undefined) return <Frame session={session.value} />;
  if (session.failure?.code === 'UNAUTHENTICATED') return <LoginPage why={session.failure.message} />;
  return (
    <main>
      <Await loaded={session}>{() => null}</Await>
    </main>
  );
}

/** Remounts the whole page whenever the login changes, so that no data stays on screen after signing out. */
function App(): VNode {
  const readLogin = (): string => JSON.stringify([currentToken(), currentStoreUser()]);
  const [login, setLogin] = useState(readLogin());
  useLayoutEffect(() => onLoginChange(() => setLogin(readLogin())), []);
  return <Entrance key={login} />;
}

/**
 * Signs in with the token in the URL, if there is one. Any site can link here with a token, so an invalid one must not
 * replace the stored token.
 */
async function signInByAddress(): Promise<void> {
  const given = takeFromAddress();
  if (given === undefined) return;
  for (let tries = 1; ; tries++) {
    const failure = await signIn(given).then(() => undefined, toFailure);
    if (failure === undefined) return;
    if (isFinal(failure) || tries === SIGN_IN_TRIES) {
      notify(t('The link did not sign you in'), failure, false);
      return;
    }
    await new Promise((resolve) => setTimeout(resolve, SIGN_IN_AGAIN_MS));
  }
}

addEventListener('hashchange', () => void signInByAddress());
const root = document.body.appendChild(document.createElement('div'));
render(
  <main>
    <Await loaded={{}}>{() => null}</Await>
  </main>,
  root,
);
void signInByAddress().then(() => render(<App />, root));
