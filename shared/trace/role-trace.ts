/** Shared by the traces of all roles: how a machine is traced, and how its notes are recorded. */
import type { Note } from '#shared/paxos/notes.ts';
import type { Machine, Moment } from '#shared/base/step.ts';
import type { TraceMember } from '#shared/wire/codec/trace.ts';
import type { TraceDraft, Tracer } from './tracer.ts';

/** The trace of one machine: called before every event, and for every effect after the machine's step. */
export interface MachineTrace<Event, Effect> {
  readonly tracer: Tracer;
  event(event: Event): void;
  effect(effect: Effect): void;
}

/** Wraps a machine so that its events and effects are traced while the trace has a follower. */
export function traced<Event, Effect>(
  machine: Machine<Event, Effect>,
  trace: MachineTrace<Event, Effect>,
): Machine<Event, Effect> {
  const { tracer } = trace;
  return {
    step(event: Event, moment: Moment): Effect[] {
      if (!tracer.isOn) return machine.step(event, moment);
      trace.event(event);
      const effects = machine.step(event, moment);
      for (const effect of effects) trace.effect(effect);
      return effects;
    },
  };
}

/** The id 0 stands for all members of a role, as the peer of a broadcast. */
export const ACCEPTORS: TraceMember = { role: 'acceptor', id: 0 };
export const PROPOSERS: TraceMember = { role: 'proposer', id: 0 };
export const LEARNERS: TraceMember = { role: 'learner', id: 0 };

export function proposer(id: number): TraceMember {
  return { role: 'proposer', id };
}

/** The acceptor at a position in the configuration. `ids`: all of them, by position. */
export function acceptorAt(ids: readonly number[], position: number): TraceMember {
  return { role: 'acceptor', id: ids[position] ?? position + 1 };
}

/** Records a note, unless only metrics use it. */
export function recordNote(tracer: Tracer, note: Note, more: Partial<TraceDraft>): void {
  const draft = noteDraft(note);
  if (draft !== undefined) tracer.record({ ...draft, ...more });
}

export function noteDraft(note: Note): TraceDraft | undefined {
  switch (note.kind) {
    case 'voted':
    case 'learned':
    case 'applied':
    case 'no-op':
    case 'reproposed':
    case 'closed':
      return note;
    case 'promised':
      return { ...note, outcome: undefined, word: note.purpose };
    case 'rejected': {
      const { kind, log, ballot, promised: higher, phase, reason: word } = note;
      return phase === 'any' ? undefined : { kind, log, ballot, higher, phase, word };
    }
    case 'trimmed':
      return { ...note, first: note.floor };
    case 'quorum': {
      const { outcome } = note;
      if (note.first !== undefined)
        return { ...note, outcome: undefined, kind: 'chosen', word: outcome === 'recovered' ? outcome : '' };
      // A collision has its own event.
      return outcome === 'collision' ? undefined : { ...note, outcome: undefined, word: outcome };
    }
    case 'leader':
      return { ...note, outcome: undefined, word: note.change };
    case 'campaign':
      return { ...note, outcome: undefined, word: note.override ? 'override' : '' };
    case 'unfound':
      return { ...note, first: note.from, count: note.to - note.from };
    case 'gap':
      return { ...note, first: note.from, count: note.to - note.from, word: note.asked };
    case 'peer':
      return { kind: 'peer', peer: proposer(note.proposer), word: note.change };
    case 'opened':
      return { ...note, first: note.from };
    case 'collision':
    case 'recovering':
      return { ...note, first: note.slot, count: 1 };
    case 'left':
      return { kind: 'left', log: note.log, word: note.why };
    case 'pause':
      return { kind: 'pause', why: `${note.ms.toFixed(0)} ms` };
    default:
      return undefined;
  }
}
