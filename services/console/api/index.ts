/** Every request of the page, by name. */
import type { MembersApi } from './members.ts';
import type { OverviewApi } from './overview.ts';
import type { PlayApi } from './play.ts';
import type { ProposalsApi } from './proposals.ts';
import type { SessionApi } from './session.ts';
import type { StoreApi } from './store.ts';

export type Api = SessionApi & OverviewApi & ProposalsApi & StoreApi & MembersApi & PlayApi;

export type NameOf<Kind> = { [Name in keyof Api]: Api[Name]['kind'] extends Kind ? Name : never }[keyof Api];
export type InputOf<Name extends keyof Api> = Api[Name]['input'];
export type OutputOf<Name extends keyof Api> = Api[Name]['output'];
