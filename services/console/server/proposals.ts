import type { ProposalsApi } from '../api/proposals.ts';
import type { Routes, Setting } from './route.ts';

export function proposalsRoutes(_setting: Setting): Routes<ProposalsApi> {
  return {};
}
