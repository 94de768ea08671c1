/**
 * Model-checks a log across reconfigurations (R17), one configuration at a time. This misses no history: a closed
 * acceptor never changes (which is checked), and no message goes from a later configuration to an earlier one, so any
 * history can be reordered to finish one configuration before the next. Also, a member does nothing in a log before it
 * has inherited it, so it can be given its inherited records from the start.
 *
 * 1. Search all states of a configuration.
 * 2. In each state, close all acceptors and compute what a new member inherits from each sufficient set of them.
 * 3. Group these inheritances by the chosen values, and search the next configuration with every assignment of them to
 * members.
 *
 * The search ends when no new inheritance appears, which covers chains of reconfigurations of any length.
 */
import { fromClosed, fromComplete } from '#shared/paxos/acceptor/inheritance.ts';
import type { Window } from '#shared/paxos/acceptor/inheritance.ts';
import { isInherited } from '#shared/paxos/ballot.ts';
import { hasBothQuorums } from '#shared/membership/configuration.ts';
import type { AcceptorRecord, Promised } from '#shared/paxos/messages.ts';
import { canonical } from './canonical.ts';
import type { Action } from './actions.ts';
import { historyOf } from './locals.ts';
import type { Local, LocalTable } from './locals.ts';
import { AcceptorInWorld, isForAcceptor, LearnerInWorld, LOG, valuesOf } from './nodes.ts';
import { chosenAt } from './record.ts';
import type { Report, RunOptions } from './run.ts';
import { Search } from './search.ts';
import { describe, textOfAction } from './trace.ts';
import type { World } from './world.ts';

export interface Change extends Pick<World, 'name' | 'about' | 'sometimes' | 'isLarge'> {
  readonly first: World;
  /** The world used for every configuration after the first. */
  readonly later: World;
  /**
   * Maximum number of reconfigurations to search through. The inheritances of one further reconfiguration are still
   * checked.
   */
  readonly changesMax: number;
}

/** One value per slot; undefined where there is none. */
type Values = readonly (string | undefined)[];
type Inheritance = readonly AcceptorRecord[];

/** All the sets of records that a new member may inherit when the values in `chosen` are chosen. */
interface Legacy {
  readonly chosen: Values;
  readonly inheritances: Map<string, Inheritance>;
  /** The smallest number of reconfigurations that leads here, and one such history. */
  readonly changes: number;
  readonly history: () => Promise<string[]>;
}

/** A state in which the acceptors may close. */
interface Ending {
  readonly id: number;
  readonly acceptors: readonly Local[];
  readonly chosen: Values;
}

/** The maximum number of slots in any of these worlds. */
const SLOTS = 4;
const TIP = { kind: 'question', from: 'learner', message: { kind: 'tip?', log: LOG, id: 1 } } as const;

class Violated extends Error {
  readonly trace: readonly string[];

  constructor(complaint: string, trace: readonly string[]) {
    super(complaint);
    this.trace = trace;
  }
}

export async function searchChange(change: Change, options: RunOptions): Promise<Omit<Report, 'world' | 'seconds'>> {
  const chain = new Chain(change, options);
  let violation: Report['violation'];
  try {
    await chain.run();
  } catch (error) {
    if (!(error instanceof Violated)) throw error;
    violation = { complaint: error.message, trace: error.trace };
  }
  const { sums, met, isExhausted } = chain;
  const never = change.sometimes.filter((what) => !met.has(what));
  return {
    ...sums,
    isExhausted: isExhausted && violation === undefined,
    met: Object.fromEntries(met),
    never,
    violation,
  };
}

class Chain {
  /** Totals over all searches, except `depth`, which is the maximum. */
  readonly sums = { states: 0, depth: 0, moves: 0, locals: 0, messages: 0 };
  readonly met = new Map<string, number>();
  isExhausted = true;
  readonly #change: Change;
  readonly #options: RunOptions;
  readonly #legacies = new Map<string, Legacy>();
  readonly #searched = new Set<string>();

  constructor(change: Change, options: RunOptions) {
    this.#change = change;
    this.#options = options;
  }

  async run(): Promise<void> {
    await checkConfigured(await this.#search(this.#change.first, undefined));
    for (let before = -1; before < this.#searched.size && this.isExhausted;) {
      before = this.#searched.size;
      for (const [key, legacy] of this.#legacies)
        if (legacy.changes <= this.#change.changesMax) await this.#shareOut(key, legacy);
    }
  }

  /**
   * Searches the next configuration once for each assignment of inheritances to members that has not been searched yet.
   */
  async #shareOut(key: string, legacy: Legacy): Promise<void> {
    const { first, later } = this.#change;
    const asked = [...first.proposers, ...later.proposers].flatMap(({ asks }) => asks.flat());
    const needed = { ...later.needed, earlier: { chosen: legacy.chosen, asked } };
    for (const keys of choicesOf([...legacy.inheritances.keys()], later.quorum.size - later.down)) {
      if (this.#searched.has(`${key} ${keys.join()}`) || !this.isExhausted) continue;
      this.#searched.add(`${key} ${keys.join()}`);
      // Acceptors that are down never act and only hand over what they inherited, so give them the first inheritance.
      const all = [...keys, ...new Array<string>(later.down).fill(keys[0] as string)];
      const inherited = all.map((each) => legacy.inheritances.get(each) as Inheritance);
      if (new Set(inherited.flatMap((each) => valuesIn(each)[0] ?? [])).size > 1)
        this.#mark('members inherit different values');
      await this.#search({ ...later, needed, inherited }, legacy);
    }
  }

  async #search(world: World, earlier: Legacy | undefined): Promise<Search> {
    const endings = new Map<string, Ending>();
    const search = new Search(world, {
      ...this.#options,
      statesMax: this.#options.statesMax - this.sums.states,
      onState: ({ nodes, sent }, { network }, id) => {
        const packets = network.get(sent);
        const chosenIn = (slot: number): string | undefined =>
          earlier?.chosen[slot] ?? chosenAt(packets, slot, world.needed)[0]?.value;
        const chosen = Array.from({ length: SLOTS }, (_, slot) => chosenIn(slot));
        const acceptors = nodes.slice(0, world.quorum.size);
        const key = `${acceptors.map((local) => local.id).join()} ${chosen.join()}`;
        if (!endings.has(key)) endings.set(key, { id, acceptors, chosen });
      },
    });
    const result = await search.run();
    for (const sum of ['states', 'moves', 'locals', 'messages'] as const) this.sums[sum] += result[sum];
    this.sums.depth = Math.max(this.sums.depth, result.depth);
    for (const [what, after] of result.met) this.#mark(what, after);
    const historyUpTo = async (moves: Parameters<typeof describe>[1]): Promise<string[]> => [
      ...((await earlier?.history()) ?? []),
      ...(world.inherited ?? []).map((each, at) => `     acceptor ${at + 1} inherits ${textOf(valuesIn(each))}`),
      ...(await describe(search, moves)),
    ];
    if (result.violation !== undefined)
      throw new Violated(result.violation.complaint, await historyUpTo(result.violation.moves));
    this.isExhausted &&= result.isExhausted;
    const pages = new Map<Local, Promised>();
    for (const ending of endings.values()) {
      const history = async (): Promise<string[]> => [
        ...(await historyUpTo(search.path(ending.id))),
        `     the configuration closes; chosen is ${textOf(ending.chosen)}`,
      ];
      try {
        for (const local of ending.acceptors) if (!pages.has(local)) pages.set(local, await closedPage(search, local));
        const handed = ending.acceptors.map((local) => pages.get(local) as Promised);
        if (earlier !== undefined) await this.#copy(handed, earlier);
        await this.#inherit(world, handed, { chosen: ending.chosen, changes: (earlier?.changes ?? 0) + 1, history });
      } catch (error) {
        throw new Violated(error instanceof Error ? error.message : String(error), await history());
      }
    }
    return search;
  }

  /** Computes and records the inheritance from every set of closed acceptors that forms both kinds of quorum. */
  async #inherit({ quorum }: World, pages: readonly Promised[], from: Omit<Legacy, 'inheritances'>): Promise<void> {
    const key = from.chosen.join();
    const legacy = this.#legacies.get(key) ?? { ...from, inheritances: new Map<string, Inheritance>() };
    this.#legacies.set(key, legacy);
    for (let set = 1; set < 1 << pages.length; set++) {
      if (!hasBothQuorums(quorum, set)) continue;
      const sources = [...pages.entries()].filter(([position]) => (set & (1 << position)) !== 0);
      const votes = sources.flatMap(([, page]) => page.votes);
      if (votes.length > 0 && votes.every(({ ballot }) => isInherited(ballot)))
        this.#mark('an inherited value is inherited again');
      await this.#add(legacy, recordsOf(fromClosed(new Map(sources), quorum, 0, Infinity)));
    }
  }

  /**
   * Covers members that copy the log from a complete member of their own configuration, which can happen at any time.
   * The search gives them the copy from the start, when a watermark reached in this configuration is not yet true, so
   * the watermark is capped.
   */
  async #copy(pages: readonly Promised[], earlier: Legacy): Promise<void> {
    for (const page of pages) {
      const watermark = Math.min(page.watermark, earlier.chosen.indexOf(undefined));
      const records = recordsOf(fromComplete({ ...page, watermark }, 0, Infinity));
      if (page.votes.some(({ ballot }) => !isInherited(ballot))) this.#mark('a member copies a later vote');
      // Each copy can make the log longer, so a bounded search only checks copies and does not continue from them.
      if (this.#change.changesMax === Infinity) await this.#add(earlier, records);
      else await checkHeir(records, earlier.chosen, this.#change.later);
    }
  }

  async #add({ chosen, inheritances }: Legacy, records: Inheritance): Promise<void> {
    const key = canonical(records);
    if (inheritances.has(key)) return;
    await checkHeir(records, chosen, this.#change.later);
    inheritances.set(key, records);
    for (const [slot, value] of valuesIn(records).entries())
      if (value !== undefined)
        this.#mark(`a ${chosen[slot] === undefined ? 'value that is not chosen' : 'chosen value'} is inherited`);
    if (records.some((record) => record.kind === 'vote' && record.watermark > 0))
      this.#mark('a watermark is inherited');
  }

  #mark(what: string, after = 0): void {
    if (!this.met.has(what)) this.met.set(what, after);
  }
}

/**
 * Closes an acceptor in the given state and returns the votes that it hands over. Throws if the closed acceptor still
 * answers proposers or readers.
 */
async function closedPage({ network, cast }: Search, local: Local): Promise<Promised> {
  const node = await local.table.nodeAt(local);
  if (!(node instanceof AcceptorInWorld)) throw new Error('only acceptors close');
  const handOver = async (): Promise<Promised> => {
    const [answer] = await node.answers({ kind: 'hand-over', from: 'heir', log: LOG, slot: 0 });
    if (answer?.kind === 'reply' && answer.message.kind === 'promised') return answer.message;
    throw new Error('R17: an acceptor hands over nothing');
  };
  // The acceptor must hand over the same data before closing (as a complete member) and after.
  const page = await handOver();
  await node.answers({ kind: 'close' });
  for (const { to, body } of network.packets) {
    if (to < 0 || to >= cast.acceptors || !isForAcceptor(body) || !('ballot' in body)) continue;
    const replies = await node.answers({ kind: 'proposer', from: '0', owner: body.ballot, message: body });
    if (replies.length > 0) throw new Error(`R17: a closed acceptor answers: ${body.kind}`);
  }
  if ((await node.answers(TIP)).length > 0) throw new Error('R17: a closed acceptor answers a read');
  if (canonical(await handOver()) !== canonical(page)) throw new Error('R17: a closed acceptor changes');
  return page;
}

/**
 * Checks a member that starts with these inherited records: it must hold every chosen value and report it to readers,
 * and a learner must not count inherited values as votes.
 */
async function checkHeir(records: Inheritance, chosen: Values, { quorum }: World): Promise<void> {
  const heir = new AcceptorInWorld(false, records);
  const [answer] = await heir.answers(TIP);
  const tip = answer?.kind === 'reply-tip' ? answer.message.tip : -1;
  const values = valuesIn(records);
  for (const [slot, value] of chosen.entries()) {
    if (value === undefined) continue;
    if (values[slot] !== value)
      throw new Error(`R17: ${value} is chosen in slot ${slot}, and a member inherits ${textOf(values)}`);
    if (tip < slot)
      throw new Error(`R13: ${value} is chosen in slot ${slot}, and a member says that ${tip} is the last`);
  }
  const learner = new LearnerInWorld(quorum);
  const message = { kind: 'fetch', log: LOG, from: 0, to: SLOTS, values: true } as const;
  for (const reply of await heir.answers({ kind: 'learner', from: 'learner', disk: 'disk', message }))
    for (let from = 0; from < quorum.size && reply.kind === 'reply-learner' && reply.message.kind === 'votes'; from++) {
      const [claim] = (await learner.do({ kind: 'hear', from, body: reply.message })).claims;
      if (claim !== undefined) throw new Error(`R9: ${claim.value} is learned because all members inherit it`);
    }
}

/**
 * Checks that a proposer or learner, from any state, enters the next configuration without earlier promises or votes. A
 * single reply is not a quorum, so it must not make the node send an Accept that needs phase 1, or report a value as
 * chosen.
 */
async function checkConfigured({ cast, network }: Search): Promise<void> {
  const configured = cast.actions.id({ kind: 'configured' });
  for (let place = cast.acceptors; place < cast.tables.length; place++) {
    const table = cast.tables[place] as LocalTable;
    const heard = network.packets.filter(({ to }) => to === place).map(({ id }) => network.actions[id] as number);
    const take = async (from: Local, action: number, past: readonly number[]): Promise<Local> => {
      const { outs, claims, complaint, to } = await table.step(from, action);
      const isEarly = claims.length > 0 || outs.some(({ body }) => body.kind === 'accept' && body.ballot.round > 0);
      if (!isEarly && complaint === undefined) return to;
      const line = (each: Action): string =>
        `     ${cast.nameOf(place)} ${textOfAction(each, each.kind === 'hear' ? cast.nameOf(each.from) : '')}`;
      throw new Violated(
        complaint ?? `R17: ${cast.nameOf(place)} counts on promises or votes of the configuration before`,
        [...past, action].map((id) => line(cast.actions.get(id))),
      );
    };
    const checked = new Set<Local>();
    for (const local of [...table.all]) {
      const past = historyOf(local);
      const next = await take(local, configured, past);
      if (checked.has(next)) continue;
      checked.add(next);
      for (const action of [...heard, ...next.offers]) await take(next, action, [...past, configured]);
    }
  }
}

function recordsOf({ records, next }: Window): Inheritance {
  if (next !== undefined) throw new Error('a log of these worlds fits into one page');
  return records;
}

function valuesIn(records: Inheritance): Values {
  const values = new Array<string | undefined>(SLOTS).fill(undefined);
  for (const record of records)
    if (record.kind === 'vote') values.splice(record.first, record.batch.count, ...valuesOf(record.batch));
  return values;
}

function textOf(values: Values): string {
  return (
    values.flatMap((value, slot) => (value === undefined ? [] : `${value} in slot ${slot}`)).join(', ') || 'nothing'
  );
}

/** Returns all combinations with repetition of `count` keys. */
function choicesOf(keys: readonly string[], count: number): string[][] {
  if (count === 0) return [[]];
  return keys.flatMap((key, at) => choicesOf(keys.slice(at), count - 1).map((rest) => [key, ...rest]));
}
