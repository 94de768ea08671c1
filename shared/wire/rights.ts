/**
 * The authorization table: which roles may call each method. Every server's guard enforces it, and
 * docs/reference/rights.md documents it. A method missing from the table is a compile error.
 */
import { SynodError } from '#shared/base/errors.ts';
import { ANONYMOUS } from './codec/header.ts';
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
/** The roles that may call each method, keyed by its gRPC path. */
export type Rights = ReadonlyMap<string, readonly CallerRole[]>;

/** Who may call read-only methods. Members are included, because they query one another through the same methods. */
const READ: readonly CallerRole[] = ['reader', 'client', 'operator', 'acceptor', 'proposer', 'learner'];
/** Who may propose. Learners are included, because they propose to the logs of state machines. */
const WRITE: readonly CallerRole[] = ['client', 'operator', 'learner'];
/** Who may call methods that reconfigure or can disrupt the cluster. */
const OPERATE: readonly CallerRole[] = ['operator'];
/** Who may test connectivity. Acceptors are included, because they do so before an automatic reconfiguration. */
const REACH: readonly CallerRole[] = ['operator', 'acceptor'];

/** The permissions for all of Synod's own services. */
export const RIGHTS: Rights = new Map([
  ...rights(AcceptorServiceService, {
    prepare: ['proposer'],
    accept: ['proposer'],
    session: ['proposer'],
    follow: ['learner'],
    initialise: OPERATE,
    introduce: ['acceptor'],
    tip: READ,
    // Operators call ForgetLearner at a learner, which passes it on.
    forget: ['learner'],
    excuse: ['acceptor'],
    status: READ,
    logs: READ,
  }),
  ...rights(ConfigurationServiceService, {
    get: READ,
    plan: OPERATE,
    change: OPERATE,
    changeMembers: OPERATE,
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
    reportBackup: OPERATE,
    reach: REACH,
    sessions: ['proposer'],
    compare: ['learner'],
    // Operators are included, because `synod backup` reads the logs through CatchUp.
    catchUp: ['learner', 'operator'],
  }),
  ...rights(TraceServiceService, { follow: READ, recent: READ }),
  ...rights(FaultServiceService, { add: OPERATE, list: READ, heal: OPERATE }),
]);

/** Whether only members may call a method. Health and reflection, which other packages serve, are for everybody. */
export function isForMembers(path: string): boolean {
  return RIGHTS.get(path)?.includes('operator') === false;
}

/**
 * Whether a method needs no permission. That holds for health and reflection, which reveal nothing about the cluster.
 */
export function isOpen(path: string): boolean {
  return /^\/grpc\.(health|reflection)\./.test(path);
}

/** Returns the caller, or throws PERMISSION_DENIED if it may not call this method. */
export function requireRight(caller: Caller, path: string, rights: Rights): Caller {
  const roles = rights.get(path) ?? [];
  if (roles.includes(caller.role) || isOpen(path)) return caller;
  throw refusal(allowedText(path, rights), caller, roles.includes('operator'));
}

/** Describes who may call a method, as in `MoveLeader is for operators`. */
export function allowedText(path: string, rights: Rights): string {
  const roles = rights.get(path) ?? [];
  return `${path.replace(/^.*\//, '')} is for ${roles.map((role) => `${role}s`).join(', ')}`;
}

interface Called {
  readonly caller: Caller | undefined;
}

export function isOperator({ caller }: Called): boolean {
  return caller?.role === 'operator';
}

/**
 * Throws PERMISSION_DENIED unless the caller is an operator. Use it in methods where only some requests need that role.
 */
export function requireOperator(call: Called, what: string): void {
  if (!isOperator(call)) throw refusal(`${what} are for operators`, call.caller ?? ANONYMOUS, true);
}

/** Advice for an anonymous caller on how to authenticate as an operator. */
const AS_OPERATOR =
  "For a local cluster, run synodctl as the user who started it, or with SYNOD_SECRET=$(cat DATA/secret). With TLS, give an operator's certificate (--tls-cert, --tls-key)";

function refusal(allowed: string, caller: Caller, isForOperators: boolean): SynodError {
  const advice = isForOperators && caller === ANONYMOUS ? `. ${AS_OPERATOR}` : '';
  return new SynodError('PERMISSION_DENIED', `${allowed}, and the caller is ${caller.name}${advice}`);
}

/** Whether a method is an administrative operation. Calls of such methods are logged. */
export function isOperation(path: string): boolean {
  const roles = RIGHTS.get(path);
  // ReportBackup needs an operator, but is not worth logging: it changes nothing, and is called every few seconds.
  if (path === LearnerServiceService.reportBackup.path) return false;
  return roles?.includes('operator') === true && !roles.includes('learner');
}

function rights<S extends Methods>(
  service: S,
  of: Readonly<Record<keyof S, readonly CallerRole[]>>,
): (readonly [path: string, roles: readonly CallerRole[]])[] {
  return Object.entries(service).map(([name, { path }]) => [path, of[name as keyof S]]);
}
