/** The state and the figures of one member. `synodctl status`, `top` and the console all show these. */
import type { Queue } from '#shared/wire/gen/synod/v1/common.ts';
import { isReady, statedProtocol } from './member.ts';
import type { Member } from './member.ts';

export type MemberState = 'ready' | 'not ready' | 'down' | 'missing' | 'not asked';

/** A figure is null if it does not apply to the role, or the member did not report it. */
export interface MemberSummary {
  readonly state: MemberState;
  readonly uptimeMs: number | null;
  readonly version: string | null;
  /** The protocol number of the member's build. Only members with the same number work together. */
  readonly protocol: number | null;
  /** The member's quorum system, in words. */
  readonly quorum: string | null;
  readonly logs: number | null;
  /** The number of logs that a proposer leads. */
  readonly leads: number | null;
  readonly queues: readonly Queue[];
  /** The size on disk of an acceptor's journal or a learner's data. */
  readonly bytes: number | null;
  /** The limit of an acceptor's journal. */
  readonly bytesMax: number | null;
}

export function summarizeMember(member: Member): MemberSummary {
  const response = typeof member.response === 'string' ? undefined : member.response;
  const process = response?.status.process;
  const journal = response?.role === 'acceptor' ? response.status.journal : undefined;
  return {
    state: response === undefined ? (member.absent ?? 'down') : isReady(response) ? 'ready' : 'not ready',
    uptimeMs: process?.uptimeMs ?? null,
    version: process?.version ?? null,
    protocol: statedProtocol(member) ?? null,
    quorum: process === undefined || process.quorum === '' ? null : process.quorum,
    logs: response?.status.logs ?? null,
    leads: response?.role === 'proposer' ? response.status.led : null,
    queues: response?.status.queues ?? [],
    bytes: response?.role === 'learner' ? response.status.storeBytes : (journal?.bytes ?? null),
    bytesMax: journal?.bytesMax ?? null,
  };
}
