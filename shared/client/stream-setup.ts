/** What a stream of proposals gets from its client. */
import type { Header } from '../wire/gen/synod/v1/common.ts';
import type { Lines } from './large-values.ts';
import type { Lookout } from './lookout.ts';
import type { Routes } from './routes.ts';
import type { ProposeStreamOptions } from './types.ts';

export interface StreamSetup extends ProposeStreamOptions {
  readonly routes: Routes;
  readonly lookout: Lookout;
  readonly header: Header;
  readonly log: string;
  readonly attemptMs: number;
  /** The name of `timeoutMs` in errors. */
  readonly timeoutName: string;
  readonly failFast: boolean;
  /** Where large values wait for their turn; undefined if they do not. */
  readonly largeValues: Lines | undefined;
  /** For a new session: what requests send as `client`, and the id that entries show. */
  readonly newClient: () => { readonly sent: Buffer; readonly id: string };
  /** Hears the client id of the session before each message of proposals. */
  readonly onProposals: (client: string) => void;
  readonly onClosed: () => void;
}
