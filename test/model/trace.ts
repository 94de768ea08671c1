/** Formats a history, such as a counterexample, as readable lines. */
import { formatBallot } from '#shared/paxos/ballot.ts';
import type { Body, Action } from './actions.ts';
import type { Local } from './locals.ts';
import { valuesIn } from './record.ts';
import type { Move, Search, State } from './search.ts';

interface Line {
  readonly text: string;
  /**
   * For an immediate reply that changed no state: the messages sent. The line is shown only if one of them is received
   * later.
   */
  readonly answers: readonly string[] | undefined;
  readonly hears: string | undefined;
}

/** Replays the moves from the start, and describes each action and its outcome. */
export async function describe(search: Search, moves: readonly Move[]): Promise<string[]> {
  const lines: Line[] = [];
  let state = search.start;
  // The search permutes the acceptors as it goes. `names` maps each current index to the original one, so that an
  // acceptor keeps its name in the output.
  let names = search.cast.tables.map((_, place) => place);
  for (const move of moves) {
    for (const action of move.actions) state = await tell(search, state, move.place, action, names, lines, false);
    for (const { place, action } of await search.answersIn(state.nodes, state.sent))
      state = await tell(search, state, place, action, names, lines, true);
    const { state: next, permutation } = await search.standIn(state);
    const order = search.cast.permutations[permutation] as readonly number[];
    names = names.map((_, place) => names[place < search.cast.acceptors ? order.indexOf(place) : place] as number);
    state = next;
  }
  const heard = new Set(lines.map((line) => line.hears));
  return lines
    .filter((line) => line.answers === undefined || line.answers.some((answer) => heard.has(answer)))
    .map((line, i) => `${String(i + 1).padStart(3)}. ${line.text}`);
}

async function tell(
  search: Search,
  state: State,
  place: number,
  actionId: number,
  names: readonly number[],
  lines: Line[],
  isAnswer: boolean,
): Promise<State> {
  const { cast, network } = search;
  const nameOf = (at: number): string => cast.nameOf(names[at] as number);
  const step = await search.step(place, state.nodes[place] as Local, actionId);
  const ids = network.packetsAt(place, step);
  const fresh = network.get([...new Set(ids)].filter((id) => !state.sent.includes(id)));
  const messages = [...new Set(fresh.map((packet) => textOfBody(packet.body)))];
  const results = [...messages, ...step.claims.map((c) => `tells that ${c.value} is chosen in slot ${c.slot}`)];
  if (step.complaint !== undefined) results.push(`stops: ${step.complaint}`);
  const action = cast.actions.get(actionId);
  const from = action.kind === 'hear' ? (place < cast.acceptors ? cast.acceptors : 0) + action.from : place;
  const text = [`${nameOf(place)} ${textOfAction(action, nameOf(from))}`, ...results].join('\n       → ');
  lines.push({
    text,
    answers: isAnswer ? fresh.map((packet) => `${nameOf(packet.from)} ${textOfBody(packet.body)}`) : undefined,
    hears: action.kind === 'hear' ? `${nameOf(from)} ${textOfBody(action.body)}` : undefined,
  });
  const sent = [...new Set([...state.sent, ...ids])].sort((a, b) => a - b);
  return { nodes: state.nodes.map((local, at) => (at === place ? step.to : local)), sent };
}

export function textOfAction(action: Action, from: string): string {
  switch (action.kind) {
    case 'hear':
      return `hears from ${from}: ${textOfBody(action.body)}`;
    case 'ask':
      return `is asked for ${action.value}`;
    case 'tick':
      return 'waits until all its timers have run out';
    case 'finish':
      return `is asked to finish the slots below ${action.to}`;
    case 'configured':
      return 'goes on in the next configuration';
    case 'sync':
      return 'has its journal synced';
    case 'restart':
      return action.keeps ? 'dies and starts again, with what it wrote last' : 'dies and starts again';
  }
}

function textOfBody(body: Body): string {
  switch (body.kind) {
    case 'prepare':
      return `prepare ${formatBallot(body.ballot)} from slot ${body.from}`;
    case 'promised': {
      const votes = body.votes.map(({ first, ballot, batch }) => {
        const values = valuesIn({ kind: 'votes', log: '', ballot, first, count: batch.count, batch, watermark: 0 });
        return `${values.join()} from slot ${first} on at ${formatBallot(ballot)}`;
      });
      return `promised ${formatBallot(body.ballot)}; votes: ${votes.join('; ') || 'none'}; watermark ${body.watermark}`;
    }
    case 'rejected':
      return `rejected ${formatBallot(body.ballot)} (${body.reason}): at ${formatBallot(body.promised)}`;
    case 'accept':
      return `accept ${formatBallot(body.ballot)}: ${valuesIn(body).join()} from slot ${body.first} on, watermark ${body.watermark}`;
    case 'accepted':
      return `accepted ${formatBallot(body.ballot)}: ${body.count} from slot ${body.first} on`;
    case 'votes':
      return `votes ${formatBallot(body.ballot)}: ${valuesIn(body).join()} from slot ${body.first} on`;
    case 'tell':
      return `tell: all below slot ${body.watermark} is chosen`;
    case 'asked':
      return `a client asks for ${body.value}`;
    default:
      return body.kind;
  }
}
