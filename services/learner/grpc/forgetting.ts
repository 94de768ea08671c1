/** Tells all acceptors to forget the disk of a learner that will not come back. Each acceptor decides for itself. */
import { SynodError, messageOf } from '../../../shared/base/errors.ts';
import type { RecordedLearner } from '../../../shared/paxos/messages.ts';
import type { Channel } from '../../../shared/rpc/link/channel.ts';
import type { Member } from '../../../shared/host/member.ts';
import { bytesOf, hexOf, ID_BYTES, refuse } from '../../../shared/wire/codec/fields.ts';
import { writeHeader } from '../../../shared/wire/codec/header.ts';
import type { Header } from '../../../shared/wire/codec/header.ts';
import { AcceptorServiceService } from '../../../shared/wire/gen/synod/v1/acceptor_service.ts';
import type { ForgetResponse } from '../../../shared/wire/gen/synod/v1/acceptor_service.ts';
import type { ForgetLearnerRequest, ForgetLearnerResponse } from '../../../shared/wire/gen/synod/v1/learner_service.ts';
import type { Peers } from './peers.ts';

export interface ForgettingOptions {
  readonly acceptors: readonly Pick<Member, 'id' | 'connection'>[];
  readonly peers: Peers;
  readonly header: Header;
  /** This learner's own disk. */
  readonly disk: string;
  /** Whether this learner has heard which logs exist. Until then it seems to lack nothing. */
  readonly knowsAllLogs: () => boolean;
  /** The logs that are damaged here, or lack values that acceptors have dropped. */
  readonly lacking: () => readonly string[];
  /** The learners that the acceptors have recorded. */
  readonly recorded: () => readonly RecordedLearner[];
}

const TIMEOUT_MS = 2_000;

export class Forgetting {
  readonly #options: ForgettingOptions;
  #isBusy = false;

  constructor(options: ForgettingOptions) {
    this.#options = options;
  }

  /**
   * Rejects with the error of the first acceptor that refuses, and says which ones had forgotten the disk before. Repeating the call
   * completes it.
   */
  async forget(request: ForgetLearnerRequest): Promise<ForgetLearnerResponse> {
    // Each call makes every acceptor look at all its logs, and as a member's call it takes no turns there.
    if (this.#isBusy) throw new SynodError('UNAVAILABLE', 'this learner is forgetting another disk: try again');
    this.#isBusy = true;
    try {
      return await this.#excuseAndForget(request);
    } finally {
      this.#isBusy = false;
    }
  }

  /** R5: acceptors that wait for the learner after a restart are freed first, because all else needs a quorum of them. */
  async #excuseAndForget(request: ForgetLearnerRequest): Promise<ForgetLearnerResponse> {
    const { acceptors, header } = this.#options;
    const asked = { header: writeHeader(header), learnerDisk: request.learnerDisk, learner: request.learner };
    const answers = await Promise.all(
      acceptors.map(({ id, connection }) =>
        connection.unary(AcceptorServiceService.excuse, asked, { timeoutMs: TIMEOUT_MS }).then(
          ({ learnerDisk }) => (learnerDisk.length > 0 ? [{ id, learnerDisk }] : []),
          () => [], // the next step reports an acceptor that does not answer
        ),
      ),
    );
    const excused = answers.flat();
    if (excused[0] === undefined) return this.#forget(request);
    const [{ learnerDisk }, freed] = [excused[0], excused.map(({ id }) => id)];
    const answer = await this.#forget({ ...request, learnerDisk }).catch((error: unknown) => {
      if (!(error instanceof SynodError)) throw error;
      return { learnerDisk, acceptors: [], missing: [], lost: [], keptBecause: error.message };
    });
    return { ...answer, freed };
  }

  async #forget(request: ForgetLearnerRequest): Promise<ForgetLearnerResponse> {
    const disk = this.#diskOf(request);
    this.#refuseLiving(disk);
    if (!request.force) this.#refuseIfLacking(disk);
    /** Acceptors that do not count the disk now, and those that did before. */
    const acceptors: number[] = [];
    const changed: number[] = [];
    const missing: number[] = [];
    const lost = new Set<string>();
    // One after the other: the first refusal ends the loop.
    for (const { id, connection } of this.#options.acceptors)
      try {
        const answer = await this.#ask(connection, disk, request.force);
        acceptors.push(id);
        if (answer.known) changed.push(id);
        for (const line of answer.lost) lost.add(line);
      } catch (error) {
        if (!(error instanceof SynodError) || (error.code !== 'UNAVAILABLE' && error.code !== 'DEADLINE_EXCEEDED'))
          throw refusal(id, changed, error);
        missing.push(id);
      }
    if (acceptors.length === 0)
      throw new SynodError(
        'UNAVAILABLE',
        `no acceptor answered, so disk ${disk} may still count; try again`,
        'unknown',
      );
    if (changed.length === 0) throw unknownDisk(disk, missing, this.#options.lacking());
    const learnerDisk = bytesOf(disk, ID_BYTES, 'learner_disk');
    return { learnerDisk, acceptors, missing, lost: [...lost], freed: [], keptBecause: '' };
  }

  async #ask(connection: Channel, disk: string, force: boolean): Promise<ForgetResponse> {
    const request = {
      header: writeHeader(this.#options.header),
      learnerDisk: bytesOf(disk, ID_BYTES, 'learner_disk'),
      force,
    };
    return connection.unary(AcceptorServiceService.forget, request, { timeoutMs: TIMEOUT_MS });
  }

  /** A running learner would report again what it holds. */
  #refuseLiving(disk: string): void {
    if (disk === this.#options.disk)
      throw new SynodError(
        'FAILED_PRECONDITION',
        'this is the learner that was asked to be forgotten, and it runs; ask another one after it was stopped',
      );
    const living = this.#options.peers.links.find((link) => link.disk === disk && link.stream.up);
    if (living !== undefined)
      throw new SynodError(
        'FAILED_PRECONDITION',
        `learner ${living.id} runs and would report its disk again; end its process first`,
      );
  }

  /** Acceptors may count damaged copies as held, and know only until they restart how much a disk holds. */
  #refuseIfLacking(disk: string): void {
    if (!this.#options.knowsAllLogs())
      throw new SynodError(
        'UNAVAILABLE',
        `learner ${this.#options.header.id} has not heard from a quorum of acceptors which logs exist, so it cannot tell whether disk ${disk} is needed: try again`,
      );
    const [log] = this.#options.lacking();
    if (log !== undefined)
      throw new SynodError(
        'FAILED_PRECONDITION',
        `log ${JSON.stringify(log)} is damaged or incomplete at learner ${this.#options.header.id}, and disk ${disk} may have the only sound copy. ` +
          'Try again once the log is copied, or name another learner with --endpoints. Use --force only if its values may be lost; that skips the check of all other logs, too',
      );
  }

  #diskOf({ learnerDisk, learner }: ForgetLearnerRequest): string {
    if (learnerDisk.length > 0) return hexOf(learnerDisk, ID_BYTES, 'learner_disk');
    if (learner === 0) return refuse('learner_disk or learner is needed: whose disk shall be forgotten?');
    if (learner === this.#options.header.id) return this.#options.disk;
    const disk =
      this.#options.recorded().find((each) => each.learner === learner)?.disk ??
      this.#options.peers.links.find((link) => link.id === learner)?.disk;
    if (disk !== undefined) return disk;
    throw new SynodError(
      'NOT_FOUND',
      `which disk learner ${learner} has is not known: no acceptor that is heard here has recorded it, so there may be nothing to forget`,
    );
  }
}

/** `--force` does not help here: no acceptor has anything to forget. The disk may still hold a log that is `lacking` here. */
function unknownDisk(disk: string, missing: readonly number[], [lacking]: readonly string[]): SynodError {
  const keep =
    lacking === undefined ? '' : `. Keep that disk: it may have the only sound copy of log ${JSON.stringify(lacking)}`;
  const silent = missing.length === 0 ? '' : `; acceptors ${missing.join(', ')} could not be asked`;
  return new SynodError(
    'NOT_FOUND',
    `no acceptor counts on disk ${disk}, so there is nothing to forget: it may be mistyped (a learner's log and its /status.json ` +
      `name its disk), or its learner has come with another one since${silent}${keep}`,
  );
}

function refusal(id: number, done: readonly number[], error: unknown): SynodError {
  const before = done.length === 0 ? 'nothing was forgotten' : `acceptors ${done.join(', ')} have forgotten it already`;
  const code = error instanceof SynodError ? error.code : 'INTERNAL';
  return new SynodError(
    code,
    `acceptor ${id} refuses, and ${before}: ${messageOf(error)}`,
    done.length === 0 ? 'none' : 'unknown',
    error,
  );
}
