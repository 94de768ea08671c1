/** The trace of a learner: votes received, slots learned and applied, and slots that are missing. */
import type { LearnerEffect, LearnerEvent } from '#shared/paxos/learner-events.ts';
import { recordMessage } from '#shared/trace/messages.ts';
import { PROPOSERS, acceptorAt, recordNote } from '#shared/trace/role-trace.ts';
import type { MachineTrace } from '#shared/trace/role-trace.ts';
import type { Tracer } from '#shared/trace/tracer.ts';

export class LearnerTrace implements MachineTrace<LearnerEvent, LearnerEffect> {
  readonly tracer: Tracer;
  /** The ids of the acceptors, by position. They change with the configuration. */
  acceptors: readonly number[];
  #cause = 0;

  constructor(tracer: Tracer, acceptors: readonly number[]) {
    this.tracer = tracer;
    this.acceptors = acceptors;
  }

  event(event: LearnerEvent): void {
    this.#cause = 0;
    if (event.kind === 'acceptor')
      this.#cause = recordMessage(this.tracer, 'received', acceptorAt(this.acceptors, event.from), event.message);
    else if (event.kind === 'acceptor-down')
      this.tracer.record({ kind: 'peer', peer: acceptorAt(this.acceptors, event.acceptor), word: 'gone' });
  }

  effect(effect: LearnerEffect): void {
    const cause = this.#cause;
    if (effect.kind === 'fetch')
      recordMessage(this.tracer, 'sent', acceptorAt(this.acceptors, effect.to), effect.message, { cause });
    else if (effect.kind === 'finish') recordMessage(this.tracer, 'sent', PROPOSERS, effect, { cause });
    else if (effect.kind === 'note') recordNote(this.tracer, effect.note, { cause });
  }
}
