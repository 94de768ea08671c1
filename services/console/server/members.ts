import type { MembersApi } from '../api/members.ts';
import type { Routes, Setting } from './route.ts';

export function membersRoutes(_setting: Setting): Routes<MembersApi> {
  return {};
}
