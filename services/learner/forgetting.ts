/** Tells all acceptors to forget the disk of a learner that will not come back. Each acceptor decides for itself. */
import { SynodError, messageOf } from '../../shared/base/errors.ts';
import type { Connection } from '../../shared/platform/grpc/connection.ts';
import type { Member } from '../../shared/platform/member.ts';
import { bytesOf, hexOf, ID_BYTES, refuse } from '../../shared/wire/codec/fields.ts';
import { writeHeader } from '../../shared/wire/codec/header.ts';
import type { Header } from '../../shared/wire/codec/header.ts';
import { AcceptorServiceService } from '../../shared/wire/gen/synod/v1/acceptor_service.ts';
import type { ForgetResponse } from '../../shared/wire/gen/synod/v1/acceptor_service.ts';
import type { ForgetLearnerRequest, ForgetLearnerResponse } from '../../shared/wire/gen/synod/v1/learner_service.ts';
import { disksAbove } from './absent.ts';
import type { Peers } from './peers.ts';

export interface ForgettingOptions {
  readonly acceptors: readonly Pick<Member, 'id' | 'connection'>[];
  readonly peers: Peers;
  readonly header: Header;
  /** This learner's own disk. */
  readonly disk: string;
  /** Whether this learner has heard which logs exist. Until then it seems to lack nothing. */
  readonly knowsAllLogs: () => boolean;
  /** The logs that are damaged here, or lack values that acceptors have dropped, each with the slots that are sound here. */
  readonly lacking: () => ReadonlyMap<string, number>;
}

const TIMEOUT_MS = 2_000;
/** Limit for the pages of an acceptor's logs that are searched for a learner's disk. */
const PAGES_MAX = 20;
/** Each lacking log takes a round trip. With more of them, the disk is taken to be needed. */
const LACKING_MAX = 100;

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
      return await this.#forget(request);
    } finally {
      this.#isBusy = false;
    }
  }

  async #forget(request: ForgetLearnerRequest): Promise<ForgetLearnerResponse> {
    const disk = await this.#diskOf(request);
    this.#refuseLiving(disk);
    if (!request.force) await this.#refuseIfLacking(disk);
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
    if (changed.length === 0) throw unknownDisk(disk, missing, [...this.#options.lacking().keys()]);
    return { learnerDisk: bytesOf(disk, ID_BYTES, 'learner_disk'), acceptors, missing, lost: [...lost] };
  }

  async #ask(connection: Connection, disk: string, force: boolean): Promise<ForgetResponse> {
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
        `learner ${String(living.id)} runs and would report its disk again; end its process first`,
      );
  }

  /** Acceptors may count damaged copies as held, so a disk is needed if it holds more of a log than is sound here. */
  async #refuseIfLacking(disk: string): Promise<void> {
    if (!this.#options.knowsAllLogs())
      throw new SynodError(
        'UNAVAILABLE',
        `learner ${String(this.#options.header.id)} has not heard from a quorum of acceptors which logs exist, so it cannot tell whether disk ${disk} is needed: try again`,
      );
    const lacking = this.#options.lacking();
    for (const [log, sound] of lacking) {
      const advice =
        lacking.size > LACKING_MAX
          ? `Try again once at most ${String(LACKING_MAX)} logs lack slots there`
          : await this.#adviceIfNeeded(disk, log, sound);
      if (advice === undefined) continue;
      throw new SynodError(
        'FAILED_PRECONDITION',
        `log ${JSON.stringify(log)} is damaged or incomplete at learner ${String(this.#options.header.id)}, and disk ${disk} may have the only sound copy. ` +
          `${advice}, or name another learner with --endpoints. Use --force only if its values may be lost; that skips the check of all other logs, too`,
      );
    }
  }

  /** Undefined if the disk has no more of the log than is sound here. A silent acceptor may be the only one that knows. */
  async #adviceIfNeeded(disk: string, log: string, sound: number): Promise<string | undefined> {
    const { acceptors, header } = this.#options;
    const answers = await Promise.all(acceptors.map((acceptor) => disksAbove(acceptor, header, log, sound)));
    if (answers.some((disks) => disks?.includes(disk) === true)) return 'Try again once the log is copied';
    const silent = acceptors.find((_, at) => answers[at] === undefined);
    return silent === undefined ? undefined : `Try again once acceptor ${String(silent.id)} answers`;
  }

  #isLiving(disk: string): boolean {
    return (
      disk === this.#options.disk || this.#options.peers.links.some((link) => link.disk === disk && link.stream.up)
    );
  }

  async #diskOf({ learnerDisk, learner }: ForgetLearnerRequest): Promise<string> {
    if (learnerDisk.length > 0) return hexOf(learnerDisk, ID_BYTES, 'learner_disk');
    if (learner === 0) return refuse('learner_disk or learner is needed: whose disk shall be forgotten?');
    if (learner === this.#options.header.id) return this.#options.disk;
    const heard = this.#options.peers.links.find((link) => link.id === learner)?.disk;
    return heard ?? (await this.#reported(learner));
  }

  /** A learner that never connected here may have reported to an acceptor. */
  async #reported(learner: number): Promise<string> {
    const header = writeHeader(this.#options.header);
    let unheard = '';
    /** Disks that hold data and belong to no learner that is known to run. */
    const orphans = new Set<string>();
    for (const { id, connection } of this.#options.acceptors)
      try {
        let after = '';
        for (let pages = 0; pages < PAGES_MAX; pages++) {
          const request = { header, log: '', after, limit: 0, all: true };
          const { logs, more } = await connection.unary(AcceptorServiceService.logs, request, {
            timeoutMs: TIMEOUT_MS,
          });
          for (const each of logs.flatMap((entry) => entry.holders)) {
            const disk = hexOf(each.learnerDisk, ID_BYTES, 'learner_disk');
            if (each.learner === learner) return disk;
            if (each.learner === 0 && !this.#isLiving(disk)) orphans.add(disk);
          }
          after = logs.at(-1)?.log ?? '';
          if (!more) break;
        }
      } catch (error) {
        unheard += `; acceptor ${String(id)} did not answer (${messageOf(error)})`;
      }
    throw notKnown(learner, [...orphans], unheard);
  }
}

/** Limit for the disks named in one error. */
const DISKS_MAX = 8;

/** Acceptors know what each disk holds, but not whose disk it is until that learner has connected since their start. */
function notKnown(learner: number, orphans: readonly string[], unheard: string): SynodError {
  const name = `learner ${String(learner)}`;
  const which =
    orphans.length === 0
      ? 'every disk known to the acceptors belongs to a running learner, so there may be nothing to forget'
      : `disks without a learner that runs are: ${orphans.slice(0, DISKS_MAX).join(', ')}`;
  return new SynodError(
    'NOT_FOUND',
    `which disk ${name} has is not known: acceptors know that while it is connected. Give the disk's id instead ` +
      `of the number (32 hex digits; "disk" in the log of ${name}); ${which}${unheard}`,
  );
}

/** `--force` does not help here: no acceptor has anything to forget. The disk may still hold a log that is `lacking` here. */
function unknownDisk(disk: string, missing: readonly number[], [lacking]: readonly string[]): SynodError {
  const keep =
    lacking === undefined ? '' : `. Keep that disk: it may have the only sound copy of log ${JSON.stringify(lacking)}`;
  const silent = missing.length === 0 ? '' : `; acceptors ${missing.join(', ')} could not be asked`;
  return new SynodError(
    'NOT_FOUND',
    `no acceptor counts on disk ${disk}, so there is nothing to forget: it may be mistyped (a learner's log and its /status.json ` +
      `name its disk), or not have reported since the acceptors started${silent}${keep}`,
  );
}

function refusal(id: number, done: readonly number[], error: unknown): SynodError {
  const before = done.length === 0 ? 'nothing was forgotten' : `acceptors ${done.join(', ')} have forgotten it already`;
  const code = error instanceof SynodError ? error.code : 'INTERNAL';
  return new SynodError(
    code,
    `acceptor ${String(id)} refuses, and ${before}: ${messageOf(error)}`,
    done.length === 0 ? 'none' : 'unknown',
    error,
  );
}
