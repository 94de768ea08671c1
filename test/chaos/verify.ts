/**
 * Checks a run using the clients' history and the learners' final contents. Each acknowledged value must appear once,
 * in the acknowledged slot; learners must agree; values refused with outcome `none` must be absent; and each history
 * must be linearizable. The checks do not depend on the faults.
 */
import { faultsOf } from '../support/history.ts';
import type { Learned, Operation } from '../support/history.ts';
import { check } from '../linear/check.ts';
import type { Recorded, Verdict } from '../linear/check.ts';
import { counterModel, DECREE, logModel, placed } from '../linear/models.ts';
import type { CounterOp, DecreeOp, LogOp } from '../linear/models.ts';
import type { DecreeHistory, History, LogHistory } from './history.ts';

/** One learner's final contents of all logs and counters, read after all faults were undone. */
export interface Copy {
  readonly learner: number;
  readonly logs: ReadonlyMap<string, readonly Learned[]>;
  readonly counters: ReadonlyMap<string, number>;
}

export interface Judgement {
  /** Descriptions of the violations; empty if there are none. */
  readonly violations: readonly string[];
  /** The number of histories checked for linearizability, of operations in them, and of search states visited. */
  readonly histories: number;
  readonly operations: number;
  readonly states: number;
}

export function verify(history: History, copies: readonly Copy[]): Judgement {
  const violations = [
    ...(copies.length === 0 ? ['no learner was read'] : []),
    ...history.oddities.map((text) => `a client was told what no client should be told: ${text}`),
  ];
  const count = { histories: 0, operations: 0, states: 0 };
  const judge = <Op>(log: string, operations: readonly Recorded<unknown>[], verdict: Verdict<Op>): void => {
    count.histories++;
    count.operations += operations.length;
    count.states += verdict.states;
    if (verdict.kind === 'broken')
      violations.push(
        `${log} is not linearizable: after ${verdict.done} of ${operations.length} operations none of these can be next: ` +
          verdict.stuck
            .slice(0, 5)
            .map((op) => JSON.stringify(op))
            .join(' '),
      );
    if (verdict.kind === 'given up')
      violations.push(`${log} could not be judged: the search was given up after ${verdict.states} states`);
  };
  for (const each of history.logs.values()) {
    violations.push(...logFaults(each, copies));
    judge(each.log, each.operations, check(logModel(), placed([...each.operations, ...finalReads(each.log, copies)])));
  }
  for (const each of history.decrees.values()) {
    violations.push(...decreeFaults(each, copies));
    judge(each.log, each.operations, check(DECREE, [...each.operations, ...finalLooks(each.log, copies)]));
  }
  for (const [log, { overMs, chosenMs }] of history.removed) {
    const late = chosenMs.filter((calledMs) => calledMs > overMs).length;
    if (late > 0) violations.push(`${log}: ${late} values were acknowledged that were proposed after its end`);
  }
  for (const [name, operations] of history.counters) {
    const last = copies.map(({ counters }): Recorded<CounterOp> => {
      const op = { kind: 'get', value: counters.get(name) ?? 0 } as const;
      return { op, calledMs: LAST_MS, returnedMs: LAST_MS };
    });
    const all = [...operations, ...last];
    judge(`counter ${name}`, operations, check(counterModel(all), all));
  }
  return { violations, ...count };
}

/** Checks one log's history against every learner's copy, and returns the violations. */
function logFaults({ log, operations, refused }: LogHistory, copies: readonly Copy[]): string[] {
  const told: Operation[] = operations.flatMap(({ op, calledMs, returnedMs }): Operation[] => {
    if (op.kind !== 'append') return [];
    const times = { value: op.value, beganMs: calledMs, endedMs: returnedMs ?? Infinity };
    if (op.slot !== undefined) return [{ ...times, told: { kind: 'chosen', slot: op.slot } }];
    return [{ ...times, told: { kind: 'failed', outcome: 'unknown', message: '' } }];
  });
  for (const { value, message } of refused)
    told.push({ value, beganMs: 0, endedMs: 0, told: { kind: 'failed', outcome: 'none', message } });
  const logs = copies.map(({ learner, logs: all }) => ({ learner, entries: all.get(log) ?? [] }));
  return faultsOf({ operations: told, logs }).map((text) => `${log}: ${text}`);
}

/** Checks that all clients and learners saw the same value for a decree, and that some client proposed it. */
function decreeFaults({ log, operations, refused, wrongOwners }: DecreeHistory, copies: readonly Copy[]): string[] {
  const faults = [...wrongOwners];
  const proposed = new Set(operations.flatMap(({ op }) => (op.kind === 'decide' ? [op.value] : [])));
  const answers = new Set(operations.flatMap(({ op }) => op.chosen ?? []));
  const isAnswered = answers.size > 0;
  for (const { learner, logs } of copies) {
    const entries = logs.get(log) ?? [];
    if (entries.length > 1) faults.push(`learner ${learner} shows ${entries.length} slots of a decree`);
    const value = entries[0]?.value;
    if (value === undefined && isAnswered) faults.push(`learner ${learner} shows no value, and clients were told one`);
    if (value === undefined) continue;
    answers.add(value);
    if (!proposed.has(value)) faults.push(`learner ${learner} shows ${value}, which nobody proposed`);
    for (const each of refused)
      if (each.value === value)
        faults.push(`learner ${learner} shows ${value}; its client was told that it had no effect: ${each.message}`);
  }
  if (answers.size > 1) faults.push(`it has ${answers.size} values: ${[...answers].join(', ')}`);
  return faults.map((text) => `${log}: ${text}`);
}

/** The timestamp of the final reads, which happen after all client operations. */
const LAST_MS = Number.MAX_SAFE_INTEGER;

/** Converts the learners' final contents of a log into reads for the linearizability check. */
function finalReads(log: string, copies: readonly Copy[]): Recorded<LogOp>[] {
  return copies.map(({ logs }) => {
    const all = logs.get(log) ?? [];
    const entries = all.filter(({ kind, effect }) => kind === 'proposal' && effect === 'applied');
    return {
      op: { kind: 'read', from: 0, next: all.length, end: all.length, entries },
      calledMs: LAST_MS,
      returnedMs: LAST_MS,
    };
  });
}

function finalLooks(log: string, copies: readonly Copy[]): Recorded<DecreeOp>[] {
  return copies.map(({ logs }) => ({
    op: { kind: 'look', chosen: logs.get(log)?.[0]?.value },
    calledMs: LAST_MS,
    returnedMs: LAST_MS,
  }));
}
