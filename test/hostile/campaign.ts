/** Runs many fuzzed calls concurrently, collects the responses that indicate bugs, and shrinks each failing request. */
import { status as STATUS } from '@grpc/grpc-js';
import { attackOf, describe, faultIn, nameOf, perform } from './attack.ts';
import type { Attack } from './attack.ts';
import { Caller } from './caller.ts';
import type { Known } from './known.ts';
import { METHODS } from './message.ts';
import type { Method, Tree } from './message.ts';

export interface CampaignOptions {
  readonly known: Known;
  /** The number of the first call. */
  readonly from: number;
  /**
   * Called before each call, to decide whether to continue. `deaf` has the methods that have not yet accepted a
   * request.
   */
  readonly goesOn: (calls: number, deaf: ReadonlySet<string>) => boolean;
  readonly methods?: readonly Method[];
  /**
   * Called before each call. Returns the names of methods that should together get half of the calls. Default: none.
   */
  readonly favours?: (calls: number, deaf: ReadonlySet<string>) => readonly string[];
}

export interface Outcome {
  readonly calls: number;
  /** One failing call for each combination of a method and an unacceptable status. */
  readonly faults: readonly string[];
  /** The methods that never accepted a request. */
  readonly deaf: readonly string[];
}

const LANES = 10;

export async function attackAll({
  known,
  from,
  goesOn,
  favours,
  methods = METHODS,
}: CampaignOptions): Promise<Outcome> {
  const caller = new Caller(known.secret);
  const faults = new Map<string, string>();
  const deaf = new Set(methods.map(nameOf));
  let calls = 0;
  const lane = async (): Promise<void> => {
    while (goesOn(calls, deaf)) {
      const names = favours?.(calls, deaf) ?? [];
      const favoured = methods.filter((method) => names.includes(nameOf(method)));
      const more = favoured.length === 0 ? [] : methods.map((_, at) => favoured[at % favoured.length]!);
      const attack = attackOf(from + calls++, known, { methods: [...methods, ...more] });
      const answer = await perform(attack, caller, known);
      if (answer?.code === STATUS.OK) deaf.delete(nameOf(attack.method));
      const status = answer === undefined ? 'none' : (STATUS[answer.code] ?? String(answer.code));
      const fault = faultIn(attack, answer);
      const kind = `${nameOf(attack.method)} ${status}`;
      if (fault === undefined || faults.has(kind)) continue;
      faults.set(kind, `${describe(attack)} ${fault}`);
      if (answer !== undefined) faults.set(kind, `${describe(await smallest(attack, caller, known))} ${fault}`);
    }
  };
  try {
    await Promise.all(Array.from({ length: LANES }, lane));
  } finally {
    caller.close();
  }
  return { calls, faults: [...faults.values()], deaf: [...deaf] };
}

/** The maximum number of valid requests to try per method. Some succeed only after others have created state. */
const CORRECT_MAX = 100;

/**
 * Returns the paths of the methods that accept none of the builder's valid requests. Fuzzing such a method would test
 * nothing.
 */
export async function deafMethods(learn: () => Promise<Known>, from: number): Promise<string[]> {
  let known = await learn();
  const caller = new Caller(known.secret);
  const deaf: string[] = [];
  for (const method of METHODS) {
    let isHeard = false;
    for (let i = 0; i < CORRECT_MAX && !isHeard; i++) {
      // Refresh the cluster's state: an invented member that connected may have joined the member list, and a ballot
      // must name the newest list.
      if (i % 10 === 9) known = await learn();
      const attack = attackOf(from + i, known, { methods: [method], isCorrect: true });
      isHeard = (await perform(attack, caller, known))?.code === STATUS.OK;
    }
    if (!isHeard) deaf.push(method.path);
  }
  caller.close();
  return deaf;
}

/** The maximum number of calls spent on shrinking one failure, because messages can have many fields. */
const TRIES = 300;

/** Shrinks a failing call by removing messages and fields one at a time, as long as the failure persists. */
async function smallest(found: Attack, caller: Caller, known: Known): Promise<Attack> {
  // Try without a deadline or cancellation. Those race with the response, and would make the failure intermittent.
  const patient: Attack = {
    ...found,
    deadlineMs: Infinity,
    steps: (messages) => found.steps(messages).map((step) => (step === 'cancel' ? 'half-close' : step)),
  };
  const attack = faultIn(patient, await perform(patient, caller, known)) === undefined ? found : patient;
  let tries = 0;
  const isFault = async (messages: Attack['messages']): Promise<boolean> =>
    faultIn({ ...attack, messages }, await perform({ ...attack, messages }, caller, known)) !== undefined;
  const without = async <T>(items: readonly T[], test: (rest: readonly T[]) => Promise<boolean>): Promise<T[]> => {
    let left = [...items];
    for (let at = items.length - 1; at >= 0 && tries++ < TRIES; at--) {
      const rest = left.toSpliced(at, 1);
      if (await test(rest)) left = rest;
    }
    return left;
  };
  const messages = await without(attack.messages, isFault);
  const prune = async (tree: Tree, isStillFault: (tree: Tree) => Promise<boolean>): Promise<Tree> => {
    let now: Tree = {
      ...tree,
      parts: await without(tree.parts, (parts) => isStillFault({ ...tree, parts: [...parts] })),
    };
    for (const [at, part] of now.parts.entries()) {
      if (part.value.kind !== 'message') continue;
      const withValue = (value: Tree): Tree => ({ ...now, parts: now.parts.with(at, { ...part, value }) });
      now = withValue(await prune(part.value, (value) => isStillFault(withValue(value))));
    }
    return now;
  };
  for (const [at, message] of messages.entries())
    if (!Buffer.isBuffer(message)) messages[at] = await prune(message, (tree) => isFault(messages.with(at, tree)));
  return { ...attack, messages };
}
