import type { OverviewApi } from '../api/overview.ts';
import type { Routes, Setting } from './route.ts';

export function overviewRoutes(_setting: Setting): Routes<OverviewApi> {
  return {};
}
