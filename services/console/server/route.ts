/** The types of API routes, and of the context that the server passes to them. */
import type { ZodType } from 'zod';
import type { Log } from '#shared/base/log.ts';
import type { Reach } from '#shared/ops/reach.ts';
import type { Recording } from '#shared/ops/trace/recording.ts';
import type { Act, Feed, Query, Right, Role, StoreUser } from '../api/protocol.ts';
import type { ClusterPoll } from './overview/live.ts';

/** Controls the member processes of a local cluster, through their parent process. */
export interface Processes {
  readonly signal: (role: Role, id: number, what: 'kill' | 'pause') => Promise<void>;
  /** Resumes a paused member, or restarts a killed one. */
  readonly revive: (role: Role, id: number) => Promise<void>;
  /** Lists the members that are currently paused or killed. */
  readonly listFaulted: () => Promise<readonly { role: Role; id: number; what: 'kill' | 'pause' }[]>;
}

/** The state that all routes share for the lifetime of the console. */
export interface ConsoleContext {
  /** Returns the members' current addresses, cached briefly. Rejects if the console shows a recording. */
  readonly reach: () => Promise<Reach>;
  /** Returns the latest diagnosis of the cluster, cached briefly. All views use it, so they agree with each other. */
  readonly poll: () => Promise<ClusterPoll>;
  /**
   * The timeout of a call to a member for an action, a preview or a store read. `reach` has a shorter one, for polling.
   */
  readonly callTimeoutMs: number;
  /**
   * The console's environment, with its flags merged in as variables: SYNOD_ENDPOINTS, _PORT_BASE, _ENDPOINT, _TLS_…,
   * _SECRET, _USER, _PASSWORD.
   */
  readonly env: Readonly<Record<string, string | undefined>>;
  /** A recording from `synodctl trace --json` or the simulator, which is shown instead of a cluster. */
  readonly recording?: Recording | undefined;
  /** Set only if `npm start` launched the console. */
  readonly processes?: Processes | undefined;
  readonly log: Log;
  /** Aborts when the console stops. */
  readonly stopping: AbortSignal;
  /**
   * Registers a cleanup, such as healing injected faults. It runs after `stopping` has aborted, and the console waits
   * for it.
   */
  readonly onStop?: (undo: () => Promise<unknown>) => void;
}

export interface Call {
  /** Aborts when the client disconnects. */
  readonly signal: AbortSignal;
  /** A description of the user for the log. */
  readonly who: string;
  /** The store credentials that the page sent. They override the console's own store user. */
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
 * The handlers for a part of the API. The server checks the right and the input before it calls `run`, and pulls a
 * feed's next value only when the client can take it. It logs each action's input, except fields whose names contain
 * `value`, `text`, `password` or `secret`.
 */
export type Routes<Part> = { readonly [Name in keyof Part]: Route<Part[Name]> };

export type AnyRoute = Route<Query<unknown, unknown> | Feed<unknown, unknown> | Act<unknown, unknown>>;
