/**
 * The callers of each method. The guard of every server refuses others by this list, docs/security.md shows it, and the compiler misses a
 * method that is not in it.
 */
import type { Caller } from './codec/header.ts';
import { AcceptorServiceService } from './gen/synod/v1/acceptor_service.ts';
import { ConfigurationServiceService } from './gen/synod/v1/configuration_service.ts';
import { FaultServiceService } from './gen/synod/v1/fault_service.ts';
import { LearnerServiceService } from './gen/synod/v1/learner_service.ts';
import { PeerServiceService } from './gen/synod/v1/peer_service.ts';
import { ProposerServiceService } from './gen/synod/v1/proposer_service.ts';
import { TraceServiceService } from './gen/synod/v1/trace_service.ts';

type Methods = Readonly<Record<string, { readonly path: string }>>;
export type CallerRole = Caller['role'];
/** The callers of methods, by their paths. */
export type Rights = ReadonlyMap<string, readonly CallerRole[]>;

/** Members ask one another most of what people ask. */
const READ: readonly CallerRole[] = ['reader', 'client', 'operator', 'acceptor', 'proposer', 'learner'];
/** Learners propose to the logs of state machines. */
const WRITE: readonly CallerRole[] = ['client', 'operator', 'learner'];
/** What changes the cluster itself, or can hurt it. */
const OPERATE: readonly CallerRole[] = ['operator'];
/** An acceptor asks before a change that no person watches. */
const REACH: readonly CallerRole[] = ['operator', 'acceptor'];

/** The callers of each method, by its path. */
export const RIGHTS: Rights = new Map([
  ...rights(AcceptorServiceService, {
    prepare: ['proposer'],
    accept: ['proposer'],
    session: ['proposer'],
    follow: ['learner'],
    initialise: OPERATE,
    introduce: ['acceptor'],
    tip: READ,
    // Operators ask a learner, which tells all acceptors.
    forget: ['learner'],
    excuse: ['learner'],
    status: READ,
    logs: READ,
  }),
  ...rights(ConfigurationServiceService, {
    get: READ,
    plan: OPERATE,
    change: OPERATE,
    exchange: ['acceptor'],
    ballot: ['acceptor'],
    list: ['acceptor'],
    handOver: ['acceptor'],
  }),
  ...rights(ProposerServiceService, {
    propose: WRITE,
    proposeWithProgress: WRITE,
    proposeStream: WRITE,
    openSession: WRITE,
    moveLeader: OPERATE,
    status: READ,
    logs: READ,
    history: READ,
    reach: REACH,
  }),
  ...rights(PeerServiceService, {
    heartbeats: ['proposer'],
    forwarding: ['proposer'],
    finish: ['proposer', 'learner'],
  }),
  ...rights(LearnerServiceService, {
    read: READ,
    subscribe: READ,
    end: READ,
    execute: WRITE,
    ask: READ,
    logs: READ,
    status: READ,
    forgetLearner: OPERATE,
    reach: REACH,
    sessions: ['proposer'],
    compare: ['learner'],
    catchUp: ['learner'],
  }),
  ...rights(TraceServiceService, { follow: READ }),
  ...rights(FaultServiceService, { add: OPERATE, list: READ, heal: OPERATE }),
]);

/** Whether only members may call a method. Health and reflection, which other packages serve, are for everybody. */
export function isForMembers(path: string): boolean {
  return RIGHTS.get(path)?.includes('operator') === false;
}

/**
 * Whether a caller must know the cluster's secret, where there is one. Operators need it to change the acceptors: otherwise a stranger could
 * have a member call any address, with the secret.
 */
export function needsSecret(path: string): boolean {
  return isForMembers(path) || changesAcceptors(path) || path === AcceptorServiceService.initialise.path;
}

const CHANGING: readonly string[] = [
  ConfigurationServiceService.plan.path,
  ConfigurationServiceService.change.path,
  ProposerServiceService.reach.path,
  LearnerServiceService.reach.path,
];

/** Whether a method is a step of a change, in which a member calls an address that the caller names. */
export function changesAcceptors(path: string): boolean {
  return CHANGING.includes(path);
}

/** Whether a method changes the cluster itself: such calls are logged. */
export function isOperation(path: string): boolean {
  const roles = RIGHTS.get(path);
  return roles?.includes('operator') === true && !roles.includes('client');
}

function rights<S extends Methods>(
  service: S,
  of: Readonly<Record<keyof S, readonly CallerRole[]>>,
): (readonly [path: string, roles: readonly CallerRole[]])[] {
  return Object.entries(service).map(([name, { path }]) => [path, of[name as keyof S]]);
}
