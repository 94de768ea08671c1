/** R12: checks request ids and ordered sessions at the end of a run, against what was chosen and applied. */
import { decodeEntry } from '#shared/machine/entry.ts';
import type { Command } from '#shared/machine/entry.ts';
import { requestTag } from '#shared/machine/requests.ts';
import type { World } from '../node.ts';
import { Violation } from '../oracle.ts';
import type { Oracle } from '../oracle.ts';
import type { RequestAnswer } from './client.ts';
import { ORDERED_LOG, REQUEST_ID_MS, REQUEST_LOGS } from './plan.ts';

interface Chosen {
  readonly slot: number;
  readonly command: Command;
  /** Undefined if the entry was dropped before a learner showed it. */
  readonly isApplied: boolean | undefined;
}

function* commandsOf(oracle: Oracle, log: string): Iterable<Chosen> {
  for (let slot = 0, end = [...oracle.logs].includes(log) ? oracle.end(log) : 0; slot < end; slot++) {
    const [command, outcome] = [decodeEntry(oracle.chosenIn(log, slot)), oracle.outcomeAt(log, slot)];
    if (command.kind === 'command')
      yield { slot, command, isApplied: outcome === undefined ? undefined : outcome.kind === 'applied' };
  }
}

/**
 * Checks that each ordered session's values took effect in the order 1, 2, 3, … There are no gaps, because the client
 * never abandons a value in this log.
 */
export function checkOrder(oracle: Oracle): void {
  const last = new Map<number, number>();
  for (const { slot, command, isApplied } of commandsOf(oracle, ORDERED_LOG)) {
    if (isApplied === undefined) return;
    if (!isApplied) continue;
    const due = (last.get(command.session) ?? 0) + 1;
    if (command.sequence !== due)
      throw new Violation(
        `R12: value ${command.sequence} of an ordered session took effect in slot ${slot}, before value ${due}`,
      );
    last.set(command.session, due);
  }
}

const idOf = (tag: Uint8Array | undefined): string => tag?.subarray(0, 16).toHex() ?? '';

/**
 * Checks the effects and answers of all calls with request ids. `drift` is the maximum factor by which a clock runs
 * fast.
 */
export function checkRequests(world: World, answers: readonly RequestAnswer[], drift: number): void {
  for (const log of REQUEST_LOGS) {
    const commands = [...commandsOf(world.oracle, log)].filter(({ isApplied }) => isApplied !== false);
    checkEffects(world, log, commands, REQUEST_ID_MS / drift);
    checkAnswers(
      world,
      commands,
      answers.filter((answer) => answer.log === log),
    );
  }
}

/**
 * Checks that a request id takes effect again only after a log entry has expired it, and that no entry expires an id
 * before `lifetimeMs` has passed.
 */
function checkEffects(world: World, log: string, commands: readonly Chosen[], lifetimeMs: number): void {
  const chosenAt = (slot: number): number => world.oracle.chosenAt(log, slot)?.at ?? Infinity;
  const effects = new Map<string, number>();
  let forgotten = 0;
  for (const { slot, command, isApplied } of commands) {
    const { tag, forgetBelow = 0 } = command.request ?? {};
    if (forgetBelow > 0 && chosenAt(slot) - chosenAt(forgetBelow - 1) < lifetimeMs)
      throw new Violation(
        `R12: slot ${slot} of ${log} lets the request id in slot ${forgetBelow - 1} expire too early`,
      );
    const earlier = isApplied === true ? effects.get(idOf(tag)) : undefined;
    if (earlier !== undefined && earlier >= forgotten)
      throw new Violation(`R12: one request id took effect in slots ${earlier} and ${slot} of ${log}`);
    if (earlier !== undefined) world.count('a request id has expired');
    if (isApplied === true) effects.set(idOf(tag), slot);
    forgotten = Math.max(forgotten, forgetBelow);
  }
}

/**
 * Checks that each answer names a slot in which its request id took effect with its value, and that all answers for one
 * slot have the same result.
 */
function checkAnswers(world: World, commands: readonly Chosen[], answers: readonly RequestAnswer[]): void {
  const results = new Map<number, string | undefined>();
  for (const { log, request, slot, result } of answers) {
    const id = idOf(requestTag(request.id, Buffer.from(request.payload)));
    const effects = commands.filter(({ command }) => idOf(command.request?.tag) === id);
    const isSame = ({ command }: Chosen): boolean => Buffer.from(command.payload).toString() === request.payload;
    if (slot === undefined) {
      if (effects.every(isSame)) throw new Violation(`R12: ${request.id} was refused, and no other value had its id`);
      continue;
    }
    if (!effects.some((effect) => effect.slot === slot && isSame(effect)))
      throw new Violation(`R12: ${request.id} was answered with slot ${slot} of ${log}, where it did not take effect`);
    if (results.has(slot)) world.count('a request is answered again');
    if (results.getOrInsert(slot, result) !== result)
      throw new Violation(`R12: ${request.id} was answered with two results for slot ${slot} of ${log}`);
  }
}
