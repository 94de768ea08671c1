/** The handlers for clients' commands (`Execute`) and read-only queries (`Ask`) to state machines. */
import { copyOf } from '#shared/base/bytes.ts';
import { SynodError, messageOf } from '#shared/base/errors.ts';
import { LIMITS } from '#shared/base/limits.ts';
import { requireOperator } from '#shared/wire/rights.ts';
import type { ClusterFacts } from '#shared/machine/cluster-facts.ts';
import { machineLog, RETENTION_LOG, STORES_LOG } from '#shared/machine/machines.ts';
import { decodeJson, encodeJson, parseObject } from '#shared/machine/json.ts';
import { requestTag, reusedIdError } from '#shared/machine/requests.ts';
import { endsEmpty, retention } from '#shared/machine/retention.ts';
import type { RetentionCommand, RetentionList } from '#shared/machine/retention.ts';
import { copyMachineBytes } from '#shared/machine/state-machine.ts';
import type { StateMachine } from '#shared/machine/state-machine.ts';
import { isStoreLog, stores } from '#shared/machine/stores.ts';
import type { StoresCommand, StoresList } from '#shared/machine/stores.ts';
import { revisionBeyond } from '#shared/kv/first-revision.ts';
import { storeLog } from '#shared/kv/log.ts';
import { stoppedError } from '#shared/replica/damage.ts';
import { BEHIND_BYTES, BEHIND_SLOTS } from '../apply/applier.ts';
import { beforeDeadline } from '../barrier.ts';
import type { LearnerNode } from '../node.ts';
import type {
  AskRequest,
  AskResponse,
  ExecuteRequest,
  ExecuteResponse,
} from '#shared/wire/gen/synod/v1/learner_service.ts';
import { scheduled, waitMsOf } from './calls.ts';
import type { Resources } from './calls.ts';
import type { Call } from '#shared/wire/calls.ts';

/** Maximum size of a state machine's result or query response, so that it fits into one message with its envelope. */
export const RESULT_BYTES_MAX = LIMITS.messageBytesMax - 1024;

/** What is known of the state machines of the other learners. */
interface Others {
  /** Returns the newest command version of a machine that all learners understand. */
  versionOf(machine: string): number;
  /** Throws if commands must be refused because another learner lacks the machine. */
  requireEverywhere(machine: string): void;
}

/**
 * Reads the list that a built-in state machine keeps, given its log. This runs on the scheduler, because a list can
 * have a thousand rows.
 */
type ListOf = (log: string) => Promise<unknown>;

interface MachineResources extends Resources {
  /** Milliseconds since 1970. */
  readonly wallMs: () => number;
}

export class Machines {
  readonly #machines: ReadonlyMap<string, StateMachine>;
  readonly #node: LearnerNode;
  readonly #resources: MachineResources;
  readonly #others: Others;
  /** Returns a message if this learner cannot learn for lack of a quorum of acceptors. */
  readonly #whyNoQuorum: () => string | undefined;
  /**
   * The logs that have passed a linearizable barrier since this process started. Only then are local queries allowed,
   * so that a restart cannot make responses go back in time.
   */
  readonly #current = new Set<string>();

  constructor(
    machines: ReadonlyMap<string, StateMachine>,
    node: LearnerNode,
    others: Others,
    resources: MachineResources,
    whyNoQuorum: () => string | undefined = () => undefined,
  ) {
    this.#whyNoQuorum = whyNoQuorum;
    this.#resources = resources;
    this.#machines = machines;
    this.#node = node;
    this.#others = others;
  }

  /** Proposes a command, and answers when it is applied here. */
  async execute(request: ExecuteRequest, call: Call): Promise<ExecuteResponse> {
    const { logs, followed } = this.#node;
    const machine = this.#machine(request.machine);
    if (machine === retention) requireOperator(call, 'commands that trim and end logs');
    if (machine === stores) requireOperator(call, 'commands that create, change and delete stores');
    const log = machineLog(request.machine);
    const tag = request.requestId ? requestTag(request.requestId, request.command) : undefined;
    const halted = followed.stopOf(log);
    if (halted?.isEnded === true) throw stoppedError(halted);
    // Refuse if the log is stopped here: the command would take effect, but only another learner could report its
    // result.
    if (halted !== undefined) throw new SynodError('UNAVAILABLE', stoppedError(halted).message).because('log-stopped');
    this.#others.requireEverywhere(request.machine);
    // The operators' machines skip the overload and space checks, because their commands are how space is freed.
    const isOfOperators = machine === retention || machine === stores;
    if (!isOfOperators) requireRoom(this.#node, log);
    // Refuse without a quorum of acceptors: the command could take effect, but this learner would not learn its result.
    const whyNoQuorum = isOfOperators ? undefined : this.#whyNoQuorum();
    if (whyNoQuorum !== undefined) throw new SynodError('UNAVAILABLE', whyNoQuorum);
    let checked: Uint8Array;
    try {
      checked = this.#check(machine, request);
    } catch (error) {
      // `check` may depend on the time, and so reject the retry of a request that already took effect. Return the
      // original result then.
      const earlier = tag && (await this.#findEarlier(log, tag, call));
      if (earlier === undefined) throw error;
      return earlier;
    }
    if (!isOfOperators) requireSpace(this.#node, request.machine, checked);
    const checkMs = waitMsOf(call, this.#resources);
    const listOf: ListOf = (name) =>
      scheduled(this.#resources, call, () => decodeJson(this.#node.replica.ask(name, encodeJson({}))));
    const command =
      machine === stores ? await settle(this.#node, listOf, checked, checkMs, this.#resources.wallMs) : checked;
    const ended =
      machine === retention
        ? await checkRetention(this.#node, listOf, command, endsEmpty(request.command), checkMs)
        : undefined;
    // Write the audit line after all checks, because audit lines are not rate limited, and before proposing, because
    // the command may take effect without a response.
    if (isOfOperators)
      this.#resources.log.info(
        { audit: true, by: call.caller?.name, peer: call.peer, command: decodeJson(command) },
        machine === retention ? 'an operator changes how much of logs is kept' : 'an operator changes the stores',
      );
    // Time out just before the client does, so that it gets the reason (such as no reachable proposer) instead of a
    // bare timeout.
    const deadline = {
      timeoutMs: beforeDeadline(call.timeoutMs),
      get isCancelled() {
        return call.isCancelled;
      },
    };
    const { slot, result: applied } = await (tag === undefined
      ? logs.of(log).execute(command, deadline)
      : logs.executeRequest(log, command, tag, deadline));
    const result = applied as Uint8Array;
    // Wait until the acceptors have dropped the ended log. Skip that if the command was refused as stale, and so ended
    // nothing.
    if (ended !== undefined && this.#node.ended.has(ended))
      await this.#node.ended.over(ended, beforeDeadline(waitMsOf(call, this.#resources)));
    if (result.length > RESULT_BYTES_MAX)
      throw new SynodError(
        'FAILED_PRECONDITION',
        `the result of the command has ${result.length} bytes; the limit is ${RESULT_BYTES_MAX}. The command took effect in slot ${slot} of log "${log}": do not send it again. Let the state machine return less`,
        'unknown',
      )
        .because('result-too-large')
        .inSlot(slot);
    return { slot, result };
  }

  async ask(request: AskRequest, call: Call): Promise<AskResponse> {
    const { replica, barrier, followed } = this.#node;
    this.#machine(request.machine);
    const log = machineLog(request.machine);
    if (request.linearizable || !this.#current.has(log))
      await barrier.linearizable(log, Infinity, waitMsOf(call, this.#resources));
    this.#current.add(log);
    return scheduled(this.#resources, call, () => {
      followed.requireUnstopped(log);
      const answer = runMachine(request.machine, () => replica.ask(log, request.question));
      if (answer.length > RESULT_BYTES_MAX)
        throw new SynodError(
          'FAILED_PRECONDITION',
          `the answer of the state machine "${request.machine}" has ${answer.length} bytes; the limit is ${RESULT_BYTES_MAX}. Ask for less, or let it answer in pages`,
        );
      return { answer, applied: replica.progress(log)?.next ?? 0 };
    });
  }

  #check(machine: StateMachine, { machine: name, command }: ExecuteRequest): Uint8Array {
    // Pass a copy, because the request is a view into a buffer that also holds other clients' requests.
    const check = (): unknown => machine.check(copyOf(command), this.#others.versionOf(name));
    return runMachine(name, () => copyMachineBytes(check(), 'the command that `check` returned'));
  }

  /** Returns the response to an earlier attempt of this request, if one has taken effect. */
  async #findEarlier(log: string, tag: Uint8Array, call: Call): Promise<ExecuteResponse | undefined> {
    const { barrier, replica } = this.#node;
    await barrier.linearizable(log, Infinity, waitMsOf(call, this.#resources));
    await this.#resources.scheduler.run('member', log, replica.load(log));
    const earlier = replica.findRequest(log, tag);
    if (earlier?.isSameValue === false) throw reusedIdError(earlier.slot);
    return earlier && { slot: earlier.slot, result: replica.resultOfRequest(log, earlier.slot) };
  }

  #machine(name: string): StateMachine {
    const machine = this.#machines.get(name);
    if (machine !== undefined) return machine;
    throw new SynodError(
      'NOT_FOUND',
      `this learner has no state machine ${JSON.stringify(name.slice(0, LIMITS.logNameBytesMax))}; it has ${[...this.#machines.keys()].join(', ')}. Others come from modules, with which all learners are started (SYNOD_MACHINES)`,
    ).because('no-such-machine');
  }
}

/**
 * Refuses a command if its log is far behind at this learner. Unapplied commands stay in the acceptors' journals, which
 * all logs share.
 */
function requireRoom(node: LearnerNode, log: string): void {
  if (!node.applier.isFarBehind(log)) return;
  throw new SynodError(
    'RESOURCE_EXHAUSTED',
    `too many commands of log "${log}" are chosen and wait to be applied at this learner, perhaps behind a long one; the limit is ${String(BEHIND_SLOTS)} commands, ${BEHIND_BYTES / 2 ** 20} MiB, or what its memory leaves. Try again later`,
  );
}

/**
 * Refuses commands while the disk is nearly full, except a counter `clear`; any other might add data. On a completely
 * full disk every save would block, even one that frees space.
 */
function requireSpace(node: LearnerNode, machine: string, command: Uint8Array): void {
  if (!node.backlog.isDiskNearlyFull || (machine === 'counters' && 'clear' in parseObject(command))) return;
  throw new SynodError(
    'RESOURCE_EXHAUSTED',
    `this learner's disk is nearly full, so the state machine "${machine}" takes no commands: give it more space, or drop values (synodctl log trim, keep or end; counter clear)`,
  ).because('no-space');
}

/** A safety margin for the revisions that a store may still gain while it is being deleted. */
const LATE_REVISIONS = 1_000_000;

/**
 * Completes a `stores` command before it is proposed. A "delete" gets an upper bound on the store's revisions, and a
 * "create" gets the highest store number whose log is already in use.
 */
export async function settle(
  node: LearnerNode,
  listOf: ListOf,
  command: Uint8Array,
  timeoutMs: number,
  wallMs: () => number,
): Promise<Uint8Array> {
  const wanted = decodeJson(command) as StoresCommand | ClusterFacts;
  if (!('create' in wanted || 'delete' in wanted)) return command;
  await node.barrier.linearizable(STORES_LOG, Infinity, timeoutMs / 4);
  const { stores: known, last } = (await listOf(STORES_LOG)) as StoresList;
  if ('create' in wanted) {
    const used = await lastUsed(last, (log) => node.barrier.end(log, timeoutMs / 4));
    return used === last ? command : encodeJson({ ...wanted, used });
  }
  const store = known.find(({ name }) => name === wanted.delete);
  if (store === undefined) return command;
  const log = storeLog(store.number);
  if (!(await canRead(node, log, timeoutMs / 4)))
    return encodeJson({ ...wanted, revision: revisionBeyond(store.from, wallMs()) });
  const revision = node.replica.storeRevision(log);
  return encodeJson({ ...wanted, revision: Math.max(revision, store.from) + LATE_REVISIONS });
}

/**
 * Whether a log can be applied to its end here in time. A stopped or lagging log gives false instead of an error,
 * because deleting such a store may be the only remedy.
 */
async function canRead(node: LearnerNode, log: string, timeoutMs: number): Promise<boolean> {
  if (node.followed.stopOf(log) !== undefined) return false;
  try {
    await node.barrier.linearizable(log, Infinity, timeoutMs);
    return true;
  } catch (error) {
    if (error instanceof SynodError && error.code !== 'RESOURCE_EXHAUSTED') return false;
    throw error;
  }
}

/**
 * Searches upwards from `last`, and returns the last store number before one whose log was never used. A cluster that
 * was restored without its list of stores may still have their logs, and the logs of deleted stores accept no more
 * values.
 */
export async function lastUsed(last: number, endOf: (log: string) => Promise<number>): Promise<number> {
  const isUsed = async (log: string): Promise<boolean> => {
    try {
      return (await endOf(log)) > 0;
    } catch (error) {
      if (error instanceof SynodError && error.code === 'NOT_FOUND') return true;
      throw error;
    }
  };
  let number = last;
  while (await isUsed(storeLog(number + 1))) number++;
  return number;
}

/**
 * Refuses a retention command that must be a mistake, before it enters the log. For an "end" command, returns the log
 * that it ends.
 */
async function checkRetention(
  node: LearnerNode,
  listOf: ListOf,
  command: Uint8Array,
  mayBeEmpty: boolean,
  timeoutMs: number,
): Promise<string | undefined> {
  const { replica, ended, barrier } = node;
  const wanted = decodeJson(command) as RetentionCommand;
  if ('keep' in wanted) {
    // A policy may be set before its log exists. Limit the number of policies, because those of logs that never appear
    // would stay forever.
    if (node.retention.size < LIMITS.logsMax || replica.progress(wanted.keep) !== undefined) return undefined;
    const message = `there is no log "${wanted.keep}" here, and limits are set for ${node.retention.size} logs (the limit): set them once it has values`;
    throw new SynodError('RESOURCE_EXHAUSTED', message);
  }
  const log = 'end' in wanted ? wanted.end : wanted.trim;
  // Refuse even if no store has this log now, because one may be created before the command is chosen.
  if (isStoreLog(log))
    throw new SynodError('INVALID_ARGUMENT', `log "${log}" is that of a store: see synodctl store delete`);
  if ('end' in wanted && ended.has(log)) return log;
  // Ask a quorum where the log ends, because this learner may be behind. `--empty` skips that, because no quorum
  // responds for a log that a reconfiguration could not transfer (R17).
  const end = mayBeEmpty ? 0 : await barrier.end(log, timeoutMs / 2);
  // Refuse a log without values unless `--empty` is given, because ending a mistyped name would block that name
  // forever. The flag is for logs in which a failed proposal left only promises.
  if (end === 0 && !mayBeEmpty) {
    const hint = 'end' in wanted ? ' with values. If synodctl logs lists it, end it with --empty' : '';
    throw new SynodError('NOT_FOUND', `there is no log "${log}"${hint}`).because('no-such-log');
  }
  // Refuse to trim beyond the log's end, which would drop values that are yet to be written.
  if ('trim' in wanted && wanted.below > end)
    throw new SynodError(
      'INVALID_ARGUMENT',
      `log "${log}" ends before slot ${end}, so it cannot be trimmed below slot ${wanted.below}`,
    );
  if (!('end' in wanted)) return undefined;
  const all = ((await listOf(RETENTION_LOG)) as RetentionList).ended;
  if (all >= LIMITS.endedLogsMax)
    throw new SynodError('RESOURCE_EXHAUSTED', `${all} logs were ended (the limit): trim this one instead`);
  return log;
}

/**
 * Runs state machine code, and converts what it throws into an error for the client. Users' modules have no SynodError,
 * so a refusal is recognized by its `code`. Anything else is a bug in the module, which all learners share, so it is
 * reported as not worth retrying.
 */
function runMachine<T>(name: string, run: () => T): T {
  try {
    return run();
  } catch (error) {
    if (error instanceof SynodError) throw error.code === 'INVALID_ARGUMENT' ? error.because('invalid-command') : error;
    const isRefusal = error instanceof Error && 'code' in error && error.code === 'INVALID_ARGUMENT';
    const text = isRefusal ? error.message : `the state machine "${name}" failed: ${messageOf(error)}`;
    if (isRefusal) throw new SynodError('INVALID_ARGUMENT', text, 'none', error).because('invalid-command');
    throw new SynodError('FAILED_PRECONDITION', text, 'none', error).because('machine-failed');
  }
}
