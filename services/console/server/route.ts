/** What a view gives the server, and what it gets from it. */
import type { ZodType } from 'zod';
import type { Log } from '../../../shared/base/log.ts';
import type { Reach } from '../../../shared/ops/reach.ts';
import type { Recording } from '../../../shared/ops/trace/recording.ts';
import type { Act, Feed, Query, Right, Role, StoreUser } from '../api/protocol.ts';
import type { Look } from './overview/live.ts';

/** The processes of a local cluster, which only their parent can hurt and bring back. */
export interface Processes {
  readonly signal: (role: Role, id: number, what: 'kill' | 'pause') => Promise<void>;
  /** Lets a paused member go on, or starts one that was killed. */
  readonly revive: (role: Role, id: number) => Promise<void>;
  /** Those that are killed or paused now. */
  readonly hurt: () => Promise<readonly { role: Role; id: number; what: 'kill' | 'pause' }[]>;
}

/** What all views share, for as long as the console runs. */
export interface Setting {
  /** The members as they are now. Cheap: the answer is kept for a moment. Rejects where a recording is shown. */
  readonly reach: () => Promise<Reach>;
  /** The one diagnosis of the cluster, from which all views speak. As cheap as `reach`. */
  readonly look: () => Promise<Look>;
  /** The time limit of a request to a member for an act, a preview or a read of the store. `reach` has a shorter one, for looks. Milliseconds. */
  readonly patienceMs: number;
  /** The console's environment, with its flags as variables: SYNOD_ENDPOINTS, _PORT_BASE, _ENDPOINT, _TLS_…, _SECRET, _USER, _PASSWORD. */
  readonly env: Readonly<Record<string, string | undefined>>;
  /** What `synodctl trace --json` or the simulator wrote. It is shown instead of a cluster. */
  readonly recording?: Recording | undefined;
  /** Only with `npm start`. */
  readonly processes?: Processes | undefined;
  readonly log: Log;
  /** Comes when the console stops. */
  readonly stopping: AbortSignal;
  /** `undo` runs after `stopping` has come, and the console waits for it: for faults that must not outlive the console. */
  readonly onStop?: (undo: () => Promise<unknown>) => void;
}

export interface Call {
  /** Comes when the page has gone. */
  readonly signal: AbortSignal;
  /** The user, for the log. */
  readonly who: string;
  /** The user as whom the page has logged in to the stores. It takes the place of the console's own. */
  readonly storeUser?: StoreUser | undefined;
}

type Route<Of> =
  Of extends Query<infer Input, infer Output>
    ? { kind: 'query'; input: ZodType<Input>; run(input: Input, call: Call): Promise<Output> }
    : Of extends Feed<infer Input, infer Output>
      ? { kind: 'feed'; input: ZodType<Input>; run(input: Input, call: Call): AsyncIterable<Output> }
      : Of extends Act<infer Input, infer Output>
        ? { kind: 'act'; right: Right; input: ZodType<Input>; run(input: Input, call: Call): Promise<Output> }
        : never;

/**
 * The server checks the right and the input before `run`, and takes the next value of a feed only when the page has room for it. It logs the
 * input of an act, without fields whose names have `value`, `text`, `password` or `secret` in them.
 */
export type Routes<Part> = { readonly [Name in keyof Part]: Route<Part[Name]> };

export type AnyRoute = Route<Query<unknown, unknown> | Feed<unknown, unknown> | Act<unknown, unknown>>;
