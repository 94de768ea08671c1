/**
 * Injected bugs ("planted faults"): typical Paxos mistakes, each written as an edit of the production source. The
 * simulator runs on a copy with the edit and must find a violation, which shows that its checks work.
 */
import { PLANTED_IN_CHANGES } from './changes/planted.ts';
import type { Fault } from './sources.ts';
import { PLANTED_IN_STORE } from './store/planted.ts';

export interface PlantedFault extends Fault {
  /** Finding this bug takes many seeds, so only `npm run sim -- --planted` looks for it. */
  readonly isSeldom?: true;
  /** Only the seeds that this flag selects can find it. */
  readonly only?: '--store' | '--changes';
}

export const PLANTED_FAULTS: readonly PlantedFault[] = [
  {
    name: 'a promise is not durable',
    find: "this.#out.persist({ kind: 'promise', log: log.name, ballot, lead });",
    replace: '',
  },
  {
    name: 'want of a file for the next segment of the journal ends the acceptor',
    find: "'ENOSPC', 'EDQUOT', 'EMFILE', 'ENFILE'",
    replace: "'ENOSPC', 'EDQUOT'",
  },
  {
    name: 'a vote is not durable',
    find: 'export function encodeRecord(record: AcceptorRecord): Buffer {',
    replace:
      "export function encodeRecord(record: AcceptorRecord): Buffer {\n  if (record.kind === 'vote') record = { kind: 'floor', log: record.log, floor: 0 };",
  },
  {
    name: 'promising by set membership instead of order: any ballot not seen before is promised',
    find: 'if (compareBallots(ballot, log.promised) < 0 || compareBallots(ballot, log.voted) < 0)',
    replace: 'if (false as boolean)',
  },
  {
    name: 'a vote below the promise',
    find: "if (compareBallots(ballot, log.promised) < 0) return refuse('ballot');",
    replace: '',
  },
  {
    name: 'a new leader begins at the watermark and does not propose again what phase 1 found above it',
    find: 'const next = Math.max(phase1.highest + 1, start);',
    replace: 'const next = start;',
  },
  {
    name: 'counters without proposer id: ballots are compared by round alone',
    find: 'if (a.round !== b.round) return a.round - b.round;',
    replace: 'return a.round - b.round;',
  },
  {
    name: 'a ballot without its incarnation: every start of a proposer draws the same',
    find: 'incarnation: hex(this.prng, 16)',
    replace: "incarnation: hex(this.prng, 16).replace(/./g, '0')",
    isSeldom: true,
  },
  {
    name: 'a phase-2 quorum one too small',
    find: 'isPhase2: (members) => phase2[members] === 1,',
    replace: 'isPhase2: (members) => ids.some((_, i) => phase2[members | (1 << i)] === 1),',
  },
  {
    name: 'a phase-1 quorum one too small',
    find: 'isPhase1: (members) => phase1[members] === 1,',
    replace: 'isPhase1: (members) => ids.some((_, i) => phase1[members | (1 << i)] === 1),',
  },
  {
    name: 'a phase-2 quorum of a grid that is a row, and nobody looks whether they meet',
    find: 'phase2: (members) => columnMasks.some((column) => (members & column) === column),',
    replace: 'phase2: (members) => columnMasks.every((column) => (members & column) !== 0),',
    also: { find: '  refuseMisses(ids, family, tables);\n', replace: '' },
  },
  {
    name: 'weighted acceptors are counted as one each, and nobody looks whether they meet',
    find: 'each.reduce((sum, weight, position) => sum + ((members >> position) & 1) * weight, 0);',
    replace: 'Math.round(bitCount(members) * (each.reduce((sum, weight) => sum + weight, 0) / ids.length));',
    also: { find: '  refuseMisses(ids, family, tables);\n', replace: '' },
  },
  {
    name: 'a leader takes promises of a phase-2 quorum for those of a phase-1 quorum',
    find: 'return this.#quorum.isPhase1(this.#complete);',
    replace: 'return this.#quorum.isPhase2(this.#complete);',
    also: { find: 'this.#quorum.isPhase1(quorum)', replace: 'this.#quorum.isPhase2(quorum)' },
  },
  {
    name: 'the value choice ignores the votes of phase 1',
    find: 'for (const { first, vote } of report.votes) merge(found, acceptor, first, vote, from, to);',
    replace: '',
  },
  {
    name: 'the value choice takes the lowest ballot',
    find: 'if (order !== 0) return order > 0 ? mine : old;',
    replace: 'if (order !== 0) return order < 0 ? mine : old;',
    isSeldom: true,
  },
  {
    name: 'accepted messages are counted without the acceptor’s id',
    find: 'flight.voters |= 1 << acceptor;',
    replace: 'flight.voters = (flight.voters << 1) | 1;',
  },
  {
    name: 'one bad log ends the proposer that leads it',
    find: 'if (!(error instanceof BrokenLog) || log === undefined) throw error;',
    replace: 'if (!(error instanceof BrokenLog) || log !== undefined) throw error;',
  },
  {
    name: 'one bad log ends the learner',
    find: 'if (error instanceof UnknownEntry) return void this.stop(error.message);',
    replace: 'if (error instanceof UnknownEntry) return this.#context.saver.fail(error);',
  },
  {
    name: 'a learner counts votes without their ballot',
    find: 'const mine = tallies.find((t) => sameBallot(t.ballot, votes.ballot) && t.identity === identity);',
    replace: 'const mine = tallies[0];',
  },
  {
    name: 'a learner takes any vote for the one that the proposer named',
    find: 'sameBallot(tally.ballot, ballot) && tally.identity === undefined;',
    replace: 'tally.identity === undefined;',
  },
  {
    name: 'messages leave before the sync, duplicates included',
    find: 'held !== undefined && held.position <= synced;',
    replace: 'held !== undefined;',
  },
  {
    name: 'a promise does not carry the floor and the watermark',
    find: '...value })),\n      highest: log.highest,\n      watermark: log.watermark,\n      floor: log.floor,',
    replace: '...value })),\n      highest: log.highest,\n      watermark: 0,\n      floor: 0,',
  },
  {
    name: 'a new leader’s session table lacks what it proposed again',
    find: 'if (slot >= from) admission.feed(slot, value);',
    // The bytes of a no-op.
    replace: 'if (slot >= from) admission.feed(slot, Uint8Array.of(8, 1));',
  },
  {
    name: 'a proposer takes an answer to its earlier start for its own',
    find: 'if (message.incarnation !== this.#ctx.self.incarnation) return undefined;',
    replace: '',
    isSeldom: true,
  },
  {
    name: '>= for > in R1: a promise of the same round is given again to another proposer',
    find: 'if (compareBallots(ballot, log.promised) < 0 || compareBallots(ballot, log.voted) < 0)',
    replace: 'if (ballot.round < log.promised.round || compareBallots(ballot, log.voted) < 0)',
  },
  {
    name: 'a torn tail is cut one record early',
    find: 'const entries = again ? entriesOf(end.last.bytes, 0, end.last.header) : [];',
    replace: "const entries = again && end.tail !== 'torn' ? entriesOf(end.last.bytes, 0, end.last.header) : [];",
  },
  {
    name: 'the last write is kept without being written again (R6)',
    find: "end.tail === 'clean' ? await keepTail",
    replace: "end.tail !== 'torn' ? await keepTail",
  },
  {
    name: 'a failed sync is tried again',
    find: 'await segment.file.sync();\n      segment.end += size;',
    replace: 'await segment.file.sync().catch(() => segment.file.sync());\n      segment.end += size;',
  },
  {
    name: 'a record is read without its checksum',
    find: 'return crc32(bytes.subarray(at + HEADER, end), seedFor(header.type, seed)) === header.payloadCrc;',
    replace: 'return end <= bytes.length;',
  },
  {
    name: 'a trim takes a segment that is still needed',
    find: 'if (i > 0 && segment.hasHead && segment.first <= below) keep = i;',
    replace: 'if (i > 0 && segment.hasHead && segment.first <= below + 40) keep = i;',
  },
  {
    name: 'a floor is not durable before votes are dropped',
    find: "this.#out.persist({ kind: 'floor', log: log.name, floor });\n    this.#state.setFloor(log, floor);",
    replace: 'this.#state.setFloor(log, floor);',
  },
  {
    name: 'an ended log is forgotten with the segments that spoke of it',
    find: "for (const tombstones of tombstonePages(this.tombstones)) yield { kind: 'tombstones', tombstones };",
    replace: '',
  },
  {
    name: 'an acceptor that was away keeps an ended log',
    find: 'if (this.ended.has(message.log)) this.ended.remind(acceptor, message.log);',
    replace: 'if (this.ended.has(message.log)) return;',
    isSeldom: true,
  },
  {
    name: 'a duplicate is acknowledged before the sync of the first',
    find: 'this.#held.push({ position: this.#journal.newest, effect, cause: this.#trace?.cause ?? 0 });',
    replace: `
        if (effect.kind === 'reply' && effect.message.kind === 'accepted') {
          const key = effect.message.log + effect.message.first + JSON.stringify(effect.message.ballot);
          const seen = (this.seen ??= new Set());
          if (seen.has(key)) return this.#ports.send(effect, -1);
          seen.add(key);
        }
        this.#held.push({ position: this.#journal.newest, effect, cause: this.#trace?.cause ?? 0 });`,
  },
  {
    name: 'a session table is lost in a snapshot',
    find: 'to.varint(count).raw(window.done());',
    replace: 'to.varint(0);',
    also: {
      find: 'to.raw(bytes);',
      replace: '',
    },
  },
  {
    name: 'two values under one number are not told apart',
    find: 'sum !== NO_SUM && sum !== sumOf(value)',
    replace: 'false',
  },
  {
    name: 'a leader does not look whether it knows a proposal',
    find: "if (known.kind !== 'refused') return known;",
    replace: "if (known.kind !== 'refused') return NEW;",
  },
  {
    name: 'a refusal of what was sent before says that it had no effect',
    find: 'if (!proposal.sent && !proposal.retry) return given;',
    replace: 'if (true as boolean) return given;',
  },
  {
    name: 'a read joins a question that was on its way before it came',
    find: 'of.gathering.add(reader);',
    replace: '(of.asked?.readers ?? of.gathering).add(reader);',
    isSeldom: true,
  },
  {
    name: 'a read asks one acceptor, not a quorum',
    find: 'if (!this.#options.quorum.isPhase1(question.answered)) return;',
    replace: '',
  },
  {
    name: 'after a copy, the learner goes on where it was before',
    find: "this.#inbox.handleNow({ kind: 'replaced', log: log.name, next });",
    replace: '',
  },
  {
    name: 'a copy that breaks off is never tried again',
    find: 'this.#running.delete(log);\n        for (const next',
    replace: "if (outcome !== 'failed') this.#running.delete(log);\n        for (const next",
  },
  {
    name: 'slots count as held before they are flushed',
    find: "await this.#disk.flush().catch((error: unknown) => this.#onError(error, 'synced'));",
    replace: '',
  },
  {
    name: 'a copy lacks the rows of the state machine',
    find: 'for (const { key, value } of this.#snapshot.rows())',
    replace: 'for (const { key, value } of this.#snapshot.rows(false))',
  },
  {
    name: 'entries are dropped that the learner needs to load the log',
    find: 'Infinity : below, upTo, log.checkpoint);',
    replace: 'Infinity : below, upTo, log.next);',
  },
  {
    name: 'a command that is chosen twice is executed twice',
    find: "undefined, request).kind !== 'new')",
    replace: "undefined, request).kind === 'refused')",
    isSeldom: true,
  },
  {
    name: 'a state machine draws a random number',
    find: 'const next = value + command.by;',
    replace: 'const next = value + command.by + Math.floor(Math.random() * 2);',
  },
  {
    name: 'a command that waits for its end is saved as applied',
    find: '          record();\n          yield;',
    replace: '          slot++;\n          record();\n          slot--;\n          yield;',
  },
  {
    name: 'a learner that loads a log forgets its request ids',
    find: 'if (numberInKey(key) < log.saved) requests.add(value, numberInKey(key));',
    replace: '',
  },
  {
    name: 'a request id expires as soon as its slot is chosen',
    find: 'this.#clock.now() - at >= this.#lifetimeMs',
    replace: 'this.#clock.now() >= at',
  },
  {
    name: 'an ordered session takes a value before the earlier ones',
    find: 'if (session.isOrdered && sequence',
    replace: 'if (false && sequence',
  },
  {
    name: 'session rows on disk keep sessions that have expired',
    find: 'if (number < log.saved) this.#expired.add(client);',
    replace: '',
  },
  {
    name: 'a digest at the end of a log is compared with the one at the last checkpoint',
    find: 'log) ? this.#digestAt(log, slot) : undefined;',
    replace: 'log) ? this.#digestAt(log, slot - (slot % this.#node.replica.checkpointSlots)) : undefined;',
  },
  {
    name: 'a leader begins below what its promises report',
    find: 'const start = phase1.watermark;',
    replace: 'const start = Math.max(0, phase1.watermark - 1);',
  },
  {
    name: 'a leader uses its ballot again after it stepped down',
    find: 'const ballot = freshBallot(this.#ctx, this.log, this.#highestRound);\n    const override',
    replace:
      'const ballot = (this.ballotOnce ??= freshBallot(this.#ctx, this.log, this.#highestRound));\n    const override',
  },
  {
    name: 'a round heard in one log raises all others',
    find: 'return this.#last.get(log) ?? this.#forgotten;',
    replace: 'return Math.max(this.#forgotten, ...this.#last.values());',
  },
  {
    name: 'a disk that is older than it once was speaks',
    find: 'return contradiction(own, remembered) ?? contradictionOfPast(this.#state(), remembered);',
    replace: 'return undefined;',
    // An acceptor that remembers a later start does not record this one, and that alone keeps nearly every such disk silent.
    also: { find: 'if (this.#others.length > 0 && this.#witnesses.size === 0) return false;', replace: '' },
  },
  {
    name: 'a session that expired is opened again under its client id',
    find: 'client: hex(this.#ids, 32),',
    replace: 'client: this.#id,',
    also: {
      find: 'if (state?.session === operation.session) this.#sessions.delete(operation.log);',
      replace: 'this.#sessions.delete(operation.log);',
    },
  },
  {
    name: 'a proposer that is sent back to who forwards asks again at once',
    find: 'if (candidacy.pause(backoffMs(this.#ctx, candidacy.failures))) return;',
    replace: '',
  },
  {
    name: 'a fast quorum one too small',
    find: 'isFast: (members) => fast[members] === 1,',
    replace: 'isFast: (members) => ids.some((_, i) => fast[members | (1 << i)] === 1),',
  },
  {
    name: 'plurality choice: the value with the most votes, whatever their ballots',
    find: 'if (order !== 0) return order > 0 ? mine : old;',
    replace: 'if (order !== 0) return mine.values.length > old.values.length ? mine : old;',
  },
  {
    name: 'a recovery ignores fast votes',
    find: 'for (const { first, vote } of report.votes) merge(',
    replace: 'for (const { first, vote } of report.votes) if (!isFast(vote.ballot)) merge(',
  },
  {
    name: 'a recovery takes any fast vote, not the one that may be chosen',
    find: 'return (possible[0] ?? [...values].sort(byVotes)[0])?.batch;',
    replace: 'return [...values].sort((a, b) => byVotes(b, a))[0]?.batch;',
  },
  {
    name: 'history (a): fast votes of others are taken for promises, and a value is sent without phase 1',
    find: '    sendTo(ctx, undefined, this.#message(ballot, this.#from));\n  }',
    replace:
      "    sendTo(ctx, undefined, this.#message(ballot, this.#from));\n    if (this.task.kind === 'decree' && this.log.startsWith('fast')) {\n      const flight = { ballot, first: 0, batch: Batch.of([this.task.entry()]), voters: 0, sentAt: ctx.now, since: ctx.now };\n      this.#phase = { kind: 'accepting', ballot, flights: [flight], since: ctx.now, no: 0, full: 0 };\n      this.#accept(undefined, flight);\n    }\n  }",
  },
  {
    name: 'history (c): a learner takes the value from one acceptor and the votes from others',
    find: 'sameBallot(t.ballot, votes.ballot) && t.identity === identity)',
    replace: 'sameBallot(t.ballot, votes.ballot))',
    also: { find: 'mine.batch.equals(batch),', replace: 'true,' },
  },
  {
    name: 'history (d): values are told apart without their clients, and two are told that theirs is chosen',
    find: 'return sha256Half(value);',
    replace: 'return sha256Half(value.subarray(20));',
  },
  {
    name: 'an acceptor gives a second vote at a fast ballot',
    find: 'if (!value.batch.equals(batch.slice(from - first, to - first))) {',
    replace: 'if (!isFast(ballot) && !value.batch.equals(batch.slice(from - first, to - first))) {',
  },
  {
    name: 'a proposer counts a classic quorum of fast votes',
    find: 'if (this.#quorum.isFast(voters)) return [identity, value];',
    replace: 'if (this.#quorum.isPhase2(voters)) return [identity, value];',
  },
  {
    name: 'history (b): a recovery of one slot is taken for a licence for the next',
    find: '    this.#accept(undefined, first, value);\n  }\n\n  /**\n   * Selects the value',
    replace:
      '    this.#accept(undefined, first, value);\n    this.#accept(undefined, first + 1, value);\n  }\n\n  /**\n   * Selects the value',
    isSeldom: true,
  },
  {
    name: 'a coordinated recovery counts the votes of fewer than a phase-1 quorum',
    find: 'if (slot.sent !== undefined || !quorum.isPhase1(slot.votes.voters)) return;',
    replace: 'if (slot.sent !== undefined || slot.votes.voters === 0) return;',
    also: {
      find: 'if (!slot.votes.isOpen(this.#ctx.down)) this.#recover(first, slot);',
      replace: 'this.#recover(first, slot);',
    },
  },
  {
    name: 'a loser takes the slot that it lost for its own',
    find: 'if (other !== undefined) return this.#lost(flight, other);',
    replace: 'if (other !== undefined) return this.#won(flight);',
  },
  {
    name: 'Any is sent where it is not free: slots above are voted, and not known to be chosen',
    find: "if (highest + 1 > from) return this.#close('slots below are not finished');",
    replace: '',
    isSeldom: true,
  },
  ...PLANTED_IN_STORE.map((fault) => ({ ...fault, only: '--store' as const })),
  ...PLANTED_IN_CHANGES.map((fault) => ({ ...fault, only: '--changes' as const })),
];
