import { z } from 'zod';
import type { Api } from '../api/index.ts';
import type { Session } from '../api/session.ts';
import { membersRoutes } from './members.ts';
import { overviewRoutes } from './overview.ts';
import { playRoutes } from './play.ts';
import { proposalsRoutes } from './proposals.ts';
import type { Routes, Setting } from './route.ts';
import { storeRoutes } from './store.ts';

export function allRoutes(setting: Setting, session: Session): Routes<Api> {
  return {
    session: { kind: 'query', input: z.strictObject({}), run: () => Promise.resolve(session) },
    ...overviewRoutes(setting),
    ...proposalsRoutes(setting),
    ...storeRoutes(setting),
    ...membersRoutes(setting),
    ...playRoutes(setting),
  };
}
