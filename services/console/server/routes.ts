import { z } from 'zod';
import type { Api } from '../api/index.ts';
import type { OverviewApi } from '../api/overview.ts';
import type { ProposalsApi } from '../api/proposals.ts';
import type { Session, SessionApi } from '../api/session.ts';
import { membersRoutes } from './members.ts';
import { overviewRoutes } from './overview.ts';
import { playRoutes } from './play.ts';
import { proposalsRoutes } from './proposals.ts';
import type { Routes, Setting } from './route.ts';
import { storeRoutes } from './store.ts';

/** The others are not even made for a recording: the store would find a local cluster by itself. */
export function recordingRoutes(setting: Setting, session: Session): Routes<SessionApi & OverviewApi & ProposalsApi> {
  return {
    session: { kind: 'query', input: z.strictObject({}), run: () => Promise.resolve(session) },
    ...overviewRoutes(setting),
    ...proposalsRoutes(setting),
  };
}

export function allRoutes(setting: Setting, session: Session): Routes<Api> {
  return {
    ...recordingRoutes(setting, session),
    ...storeRoutes(setting),
    ...membersRoutes(setting),
    ...playRoutes(setting),
  };
}
