/** Converts protocol messages to trace events, for both their senders and their receivers. */
import type { Batch } from '#shared/base/batch.ts';
import { isOpening } from '#shared/machine/entry.ts';
import { isFast } from '#shared/paxos/ballot.ts';
import type { FromAcceptor, LearnerToAcceptor, ToAcceptor, ToLearner, VoteRange } from '#shared/paxos/messages.ts';
import type { Answer, PeerMessage } from '#shared/paxos/peers.ts';
import { TRACE_LIMITS } from '#shared/wire/codec/trace.ts';
import type { TracedVotes, TraceMember, TraceMessage } from '#shared/wire/codec/trace.ts';
import { decodePayloadPrefix } from './proposal-match.ts';
import type { TraceDraft, Tracer } from './tracer.ts';

export type Message = ToAcceptor | FromAcceptor | PeerMessage | ToLearner | LearnerToAcceptor;
type MessageDraft = Omit<TraceDraft, 'kind'> & { readonly message: TraceMessage };

/** Records that a message was sent or received; returns the number of the event, 0 if no follower wants it. */
export function recordMessage(
  tracer: Tracer,
  kind: 'sent' | 'received',
  peer: TraceMember,
  message: Message,
  more: Partial<TraceDraft> = {},
): number {
  const draft = messageDraft(message, tracer);
  return draft === undefined ? 0 : tracer.record({ ...draft, ...more, kind, peer });
}

function messageDraft(message: Message, tracer: Tracer): MessageDraft | undefined {
  switch (message.kind) {
    case 'prepare': {
      const { log, ballot, from: first, purpose: word, ask } = message;
      return { message: ask ? 'ask' : 'prepare', log, ballot, first, word };
    }
    case 'promised': {
      const { log, ballot, from: first, votes } = message;
      const batches = () => votes.map((vote) => ({ first: vote.first, values: vote.batch.values() }));
      return { message: 'promise', log, ballot, first, votes: votesOf(tracer, votes), batches };
    }
    case 'accept': {
      const { log, ballot, first, batch } = message;
      const batches = () => [{ first, values: batch.values() }];
      const word = batch.count === 1 && isOpening(batch.first) ? 'session' : '';
      return {
        message: 'accept',
        log,
        ballot,
        first,
        count: batch.count,
        word,
        value: firstValue(tracer, batch),
        batches,
      };
    }
    case 'votes': {
      const { log, ballot, first, count, batch } = message;
      const batches = () => (batch === undefined ? [] : [{ first, values: batch.values() }]);
      // Include the value only at a fast ballot. At a classic ballot, the event of the Accept already shows it.
      const value = isFast(ballot) ? firstValue(tracer, batch) : undefined;
      return { message: 'votes', log, ballot, first, count, value, batches };
    }
    case 'accepted': {
      const { log, ballot, first, count, voted } = message;
      return { message: 'accepted', log, ballot, first, count, value: shown(tracer, voted) };
    }
    case 'rejected': {
      const { log, ballot, first, reason: word, promised: higher, voted } = message;
      const count = first === undefined ? 0 : 1;
      return { message: 'reject', log, ballot, first, count, higher, word, value: shown(tracer, voted) };
    }
    case 'would-promise':
    case 'resign':
    case 'opened':
      return { message: message.kind, log: message.log, ballot: message.ballot };
    case 'any':
      return { message: 'any', log: message.log, ballot: message.ballot, first: message.from };
    case 'take-over':
      return { message: 'take-over', log: message.log };
    case 'fetch':
    case 'finish':
      return { message: message.kind, log: message.log, first: message.from, count: message.to - message.from };
    case 'forward':
      return { message: 'forward', log: message.log, number: message.id };
    case 'forwarded':
      return { message: 'forwarded', number: message.id, ...answerDraft(message.answer) };
    default:
      return tracer.wants.idle ? idleDraft(message) : undefined;
  }
}

/** Converts the messages that even an idle cluster sends, which are traced only on request. */
function idleDraft(message: Message): MessageDraft | undefined {
  switch (message.kind) {
    case 'tell':
      return { message: 'tell', log: message.log, first: message.watermark };
    case 'alive':
    case 'heartbeat':
      return { message: message.kind };
    default:
      return undefined;
  }
}

export function answerDraft(answer: Answer, count = 1): Omit<TraceDraft, 'kind' | 'message'> {
  if (answer.kind === 'refused')
    return {
      word: 'refused',
      outcome: answer.outcome,
      why: `${answer.code}, outcome ${answer.outcome}: ${answer.message}`,
    };
  return { word: 'chosen', first: answer.slot, count, ballot: answer.ballot };
}

function votesOf(tracer: Tracer, votes: readonly VoteRange[]): TracedVotes[] {
  return votes.slice(0, TRACE_LIMITS.votesMax).map(({ first, ballot, batch }) => ({
    first,
    count: batch.count,
    ballot,
    value: firstValue(tracer, batch),
  }));
}

/** The beginning of the first payload in a batch, if any follower wants values. */
export function firstValue(tracer: Tracer, batch: Batch | undefined): Uint8Array | undefined {
  return tracer.wants.values ? shown(tracer, batch?.slice(0, 1).values()[0]) : undefined;
}

/** The beginning of an entry's payload, if any follower wants values. */
function shown(tracer: Tracer, entry: Uint8Array | undefined): Uint8Array | undefined {
  return tracer.wants.values && entry !== undefined ? decodePayloadPrefix(entry, TRACE_LIMITS.valueBytes) : undefined;
}
