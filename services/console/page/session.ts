import { createContext } from 'preact';
import { useContext } from 'preact/hooks';
import type { Session } from '../api/session.ts';

export const SessionContext = createContext<Session>({
  version: '',
  source: 'cluster',
  name: { en: '', zh: '' },
  rights: [],
});

export function useSession(): Session {
  return useContext(SessionContext);
}
