/** Follows the traces of all nodes of a run, and makes a recording of them (`shared/ops/trace/recording.ts`). Its time is virtual. */
import { TraceMerger } from '#shared/client/trace-merge.ts';
import type { Traced } from '#shared/client/trace-merge.ts';
import { Tracer } from '#shared/trace/tracer.ts';
import type { TraceQueue } from '#shared/trace/tracer.ts';
import { RECORDING_LIMITS, droppedLine, jsonLine, remarkLine } from '#shared/ops/trace/recording.ts';
import type { Remark } from '#shared/ops/trace/recording.ts';
import type { TraceMember } from '#shared/wire/codec/trace.ts';
import type { Watch } from './trace-watch.ts';

const FILTER = { log: undefined, proposal: undefined, queueEvents: Infinity, values: true, idle: false };

export class Recorder implements Watch {
  /** One trace queue for each start of a node. */
  readonly #starts: { readonly member: TraceMember; readonly queue: TraceQueue }[] = [];
  readonly #running = new Map<string, () => void>();
  readonly #remarks: Remark[] = [];

  begin(name: string, now: () => number): Tracer {
    const [role, id] = name.split('-');
    const member = { role, id: Number(id) } as TraceMember;
    const tracer = new Tracer(now);
    const queue = tracer.follow(FILTER);
    if (this.#starts.some((each) => each.member.role === role && each.member.id === member.id))
      this.remark(now(), `${member.role} ${member.id} starts again`);
    this.#starts.push({ member, queue });
    this.#running.set(name, () => {
      tracer.unfollow(queue);
      this.remark(now(), `${member.role} ${member.id} ends`);
    });
    return tracer;
  }

  crash(name: string): void {
    this.#running.get(name)?.();
    this.#running.delete(name);
  }

  /** Adds a remark about something that no member traces, such as a fault. `at` is in virtual milliseconds. */
  remark(at: number, text: string): void {
    this.#remarks.push({ wallMs: at, remark: text.slice(0, 4_096) });
  }

  /** The lines of the recording, with as many of the last events as the console shows. Call it once, after the run. */
  finish(): { readonly lines: string[]; readonly events: number; readonly dropped: number } {
    const merger = new TraceMerger(0);
    for (const { member, queue } of this.#starts)
      for (const event of queue.take(Infinity)) merger.push({ ...event, member, wallMs: event.atMs } as Traced, 0);
    const dropped = Math.max(0, merger.length - RECORDING_LIMITS.events);
    const events = [...merger.take(Infinity)].slice(dropped);
    const remarks = this.#remarks.sort((a, b) => a.wallMs - b.wallMs);
    const lines = [droppedLine(dropped), ...events.map(jsonLine), ...remarks.map(remarkLine)];
    return { lines, events: events.length, dropped };
  }

  // The remaining methods of `Watch` are only needed to check traces. A recorder keeps all events and checks nothing.
  drain(): void {}
  toAcceptor(): void {}
  left(): void {}
  noted(): void {}
  judge(): string[] {
    return [];
  }
}
