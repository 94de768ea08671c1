import type { AcceptorEffect } from '../../shared/paxos/acceptor/acceptor.ts';

/** What leaves an acceptor. */
export type Outgoing = Exclude<AcceptorEffect, { kind: 'persist' | 'load' | 'note' | 'trim' }>;
