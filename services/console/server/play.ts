import type { PlayApi } from '../api/play.ts';
import type { Routes, Setting } from './route.ts';

export function playRoutes(_setting: Setting): Routes<PlayApi> {
  return {};
}
