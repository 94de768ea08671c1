import type { StoreApi } from '../api/store.ts';
import type { Routes, Setting } from './route.ts';

export function storeRoutes(_setting: Setting): Routes<StoreApi> {
  return {};
}
