// Goal: R12, sentence by sentence. Method: entries applied by hand, then properties over random logs against a model that
// keeps everything for ever.
import { describe, expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { LIMITS } from '#shared/base/limits.ts';
import type { Entry } from '#shared/machine/entry.ts';
import { Sessions } from '#shared/machine/sessions.ts';
import type { Applied } from '#shared/machine/sessions.ts';
import { sumOf } from '#shared/machine/sum.ts';
import { atOnce } from '#shared/kv/steps.ts';
import { collectGarbage } from '../../support/garbage.ts';

const fromRows = (...given: Parameters<typeof Sessions.fromRowsInSteps>): Sessions =>
  atOnce(Sessions.fromRowsInSteps(...given));

fc.configureGlobal({ seed: 20261123 });

const NONE = new Uint8Array(0);
const A = 'aa'.repeat(16);
const B = 'bb'.repeat(16);

const open = (client: string): Entry => ({ kind: 'open-session', client });
const command = (client: string, session: number, sequence: number, acknowledged = 0, payload = NONE): Entry => ({
  kind: 'command',
  client,
  session,
  sequence,
  acknowledged,
  payload,
});
const refused = (reason: string): unknown => ({ kind: 'refused', reason });

/** Applies entries from the table's next slot on. */
function applyAll(sessions: Sessions, ...entries: Entry[]): Applied[] {
  return entries.map((entry) => sessions.apply(sessions.next, entry));
}

/** A table with the session of A, number 0. */
function withA(): Sessions {
  const sessions = new Sessions();
  applyAll(sessions, open(A));
  return sessions;
}

describe('an export', () => {
  test('pauses, and is of the table at its beginning, whatever is applied meanwhile', () => {
    const client = (number: number): string => number.toString(16).padStart(32, '0');
    const sessions = new Sessions({ window: 8, sessionsMax: 100 });
    for (let i = 0; i < 100; i++) applyAll(sessions, open(client(i)));
    for (let i = 0; i < 100; i++) applyAll(sessions, command(client(i), i, 1, 0, Uint8Array.of(i)));
    const before = atOnce(sessions.export());
    const steps = sessions.export();
    let pauses = 0;
    let step = steps.next();
    for (; step.done !== true; step = steps.next()) {
      const [late, retried] = [99 - pauses, 70 - pauses];
      applyAll(sessions, command(client(late), late, 2, 1), command(client(retried), retried, 1));
      // Sessions expire, too.
      for (let i = 0; i < 20; i++) applyAll(sessions, open(client(sessions.next)));
      pauses++;
    }
    expect(pauses).toBeGreaterThan(5);
    expect(step.value).toEqual(before);
    expect(atOnce(sessions.export())).not.toEqual(before);
  });
});

describe('a session table', () => {
  test('applies a number once, and names the slot of the first effect ever after', () => {
    const sessions = withA();
    expect(applyAll(sessions, command(A, 0, 1), command(A, 0, 2), command(A, 0, 1), command(A, 0, 1))).toEqual([
      { kind: 'applied' },
      { kind: 'applied' },
      { kind: 'duplicate', slot: 1 },
      { kind: 'duplicate', slot: 1 },
    ]);
  });

  describe('tells a retry from another value under the same number', () => {
    const [ONE, TWO] = [Buffer.from('one'), Buffer.from('two')];
    const withOne = (): Sessions => {
      const sessions = withA();
      applyAll(sessions, command(A, 0, 1, 0, ONE));
      return sessions;
    };
    const asked = (sessions: Sessions): string[] => [ONE, TWO].map((value) => sessions.lookup(A, 0, 1, 0, value).kind);

    test('also in a table that was sent to a proposer, saved by rows, or grew', () => {
      const sessions = withOne();
      const row = sessions.exportSession(A) ?? NONE;
      expect(asked(sessions)).toEqual(['known', 'taken']);
      expect(asked(Sessions.import(atOnce(sessions.export())))).toEqual(['known', 'taken']);
      expect(asked(fromRows(2, -1, [row]))).toEqual(['known', 'taken']);
      applyAll(sessions, command(A, 0, 900, 0, TWO));
      expect(asked(sessions)).toEqual(['known', 'taken']);
      expect(sessions.lookup(A, 0, 1)).toEqual({ kind: 'known', slot: 1 });
    });

    test.each([
      ['a first word that makes up for the length', '01', '04000000'],
      ['three bits of two neighbouring words', '0000000000000000', '0000008000000180'],
    ])('also in a pair that a weaker hash confused: %s', (_, ...values) => {
      const [first, second] = values.map((hex) => Buffer.from(hex, 'hex'));
      const sessions = withA();
      applyAll(sessions, command(A, 0, 1, 0, first));
      expect(sessions.lookup(A, 0, 1, 0, second).kind).toBe('taken');
    });

    test('by a function that must not change, because its results are saved', () => {
      const values = Array.from({ length: 6 }, (_, length) => Uint8Array.from({ length }, (_, at) => 0xf0 + at));
      expect(values.map(sumOf)).toEqual([3058745107, 3749293850, 2116360121, 1154062923, 1925459777, 1573146683]);
    });

    test('but takes any value for the first where 0.1.0 saved it', () => {
      const sessions = withOne();
      // What 0.1.0 wrote: the same bytes without their end.
      const row = sessions.exportSession(A) ?? NONE;
      const old = fromRows(2, -1, [row.subarray(0, row.length - 8)]);
      expect(asked(old)).toEqual(['known', 'known']);
      expect(asked(Sessions.import(atOnce(old.export())))).toEqual(['known', 'known']);
      expect(() => fromRows(2, -1, [row.subarray(0, row.length - 1)])).toThrow(/a session/);
      // Numbers that are used from now on are told apart.
      applyAll(old, command(A, 0, 2, 0, ONE));
      expect(old.lookup(A, 0, 2, 0, TWO)).toEqual({ kind: 'taken', slot: 2 });
    });

    test('and nothing that learners compare depends on it (R11)', () => {
      const [sessions, old] = [withOne(), fromRows(2, -1, [(withOne().exportSession(A) ?? NONE).subarray(0, -8)])];
      const other = withA();
      applyAll(other, command(A, 0, 1, 0, TWO));
      for (const each of [sessions, old, other]) {
        expect(applyAll(each, command(A, 0, 1, 0, TWO))).toEqual([{ kind: 'duplicate', slot: 1 }]);
        expect(each.fingerprint()).toEqual(sessions.fingerprint());
      }
    });
  });

  test('takes numbers in any order, up to the end of the window', () => {
    const sessions = withA();
    expect(applyAll(sessions, command(A, 0, LIMITS.sessionWindow), command(A, 0, 500), command(A, 0, 1))).toEqual([
      { kind: 'applied' },
      { kind: 'applied' },
      { kind: 'applied' },
    ]);
    expect(applyAll(sessions, command(A, 0, LIMITS.sessionWindow))).toEqual([{ kind: 'duplicate', slot: 1 }]);
  });

  test('refuses a number above the window, and one that the client acknowledged', () => {
    const sessions = withA();
    expect(applyAll(sessions, command(A, 0, LIMITS.sessionWindow + 1))).toEqual([refused('above-window')]);
    applyAll(sessions, command(A, 0, 1), command(A, 0, 2, 1));
    expect(applyAll(sessions, command(A, 0, 1))).toEqual([refused('below-window')]);
    expect(applyAll(sessions, command(A, 0, 2))).toEqual([{ kind: 'duplicate', slot: 3 }]);
  });

  test('the numbers of a session end where whole numbers are still exact, and the table can be written and read there', () => {
    const sessions = withA();
    const last = LIMITS.sequenceMax;
    expect(applyAll(sessions, command(A, 0, last, last - 1), command(A, 0, last + 1, last))).toEqual([
      { kind: 'applied' },
      refused('above-window'),
    ]);
    expect(applyAll(sessions, command(A, 0, 2 ** 53 - 1, 2 ** 53 - 2))).toEqual([refused('above-window')]);
    const again = Sessions.import(atOnce(sessions.export()));
    expect(applyAll(again, command(A, 0, last, last - 1))).toEqual([{ kind: 'duplicate', slot: 1 }]);
  });

  test('judges a command by the window that its own acknowledgement opens', () => {
    const sessions = withA();
    expect(applyAll(sessions, command(A, 0, 5000, 4999))).toEqual([{ kind: 'applied' }]);
    expect(applyAll(sessions, command(A, 0, 4999))).toEqual([refused('below-window')]);
    expect(applyAll(sessions, command(A, 0, 5000))).toEqual([{ kind: 'duplicate', slot: 1 }]);
  });

  test('never lowers the floor, and never raises it by a command that is refused or a duplicate', () => {
    const sessions = withA();
    applyAll(sessions, command(A, 0, 10, 9), command(A, 0, 11, 2));
    expect(sessions.lookup(A, 0, 9)).toEqual(refused('below-window'));
    applyAll(sessions, command(A, 0, 11, 10), command(A, 0, 9000, 5));
    expect(sessions.lookup(A, 0, 10)).toEqual({ kind: 'known', slot: 1 });
  });

  test('a number that acknowledges itself still has its effect only once', () => {
    const sessions = withA();
    expect(applyAll(sessions, command(A, 0, 3, 3), command(A, 0, 3, 3))).toEqual([
      { kind: 'applied' },
      { kind: 'duplicate', slot: 1 },
    ]);
  });

  test('opens a session under the number of its slot, and answers a second opening with the first number', () => {
    const sessions = new Sessions();
    expect(applyAll(sessions, { kind: 'no-op' }, open(A), open(B), open(A))).toEqual([
      { kind: 'no-op' },
      { kind: 'opened', session: 1 },
      { kind: 'opened', session: 2 },
      { kind: 'opened', session: 1 },
    ]);
  });

  test('refuses a command of a session that was never opened, also where the client has another', () => {
    const sessions = withA();
    expect(applyAll(sessions, command(B, 0, 1), command(A, 7, 1))).toEqual([
      refused('session-unknown'),
      refused('session-unknown'),
    ]);
  });

  test('expires the session unused the longest by log order, and refuses its retries as expired', () => {
    const sessions = new Sessions({ window: 8, sessionsMax: 2 });
    applyAll(sessions, open(A), open(B), command(A, 0, 1));
    const C = 'cc'.repeat(16);
    expect(applyAll(sessions, open(C))).toEqual([{ kind: 'opened', session: 3 }]);
    expect(applyAll(sessions, command(B, 1, 1), command(A, 0, 1))).toEqual([
      refused('session-expired'),
      { kind: 'duplicate', slot: 2 },
    ]);
  });

  test('a command delayed past the end of its session has no effect in the later one of its client', () => {
    const sessions = new Sessions({ window: 8, sessionsMax: 1 });
    applyAll(sessions, open(A), open(B), open(A));
    expect(applyAll(sessions, command(A, 0, 1), command(A, 2, 1))).toEqual([
      refused('session-expired'),
      { kind: 'applied' },
    ]);
  });

  test('a refused entry does not keep its session in use', () => {
    const sessions = new Sessions({ window: 8, sessionsMax: 2 });
    applyAll(sessions, open(A), open(B), command(A, 0, 100));
    applyAll(sessions, open('cc'.repeat(16)));
    expect(sessions.sessionOf(A)).toBeUndefined();
    expect(sessions.sessionOf(B)).toBe(1);
  });

  test('a decree and a no-op need no session', () => {
    expect(applyAll(new Sessions(), { kind: 'decree', client: A, payload: NONE }, { kind: 'no-op' })).toEqual([
      { kind: 'decree' },
      { kind: 'no-op' },
    ]);
  });

  test('stops at a gap, at a slot of the past, and at an entry of an unknown kind', () => {
    const sessions = withA();
    expect(() => sessions.apply(2, { kind: 'no-op' })).toThrow(/R11: slot 2 is applied where 1 is next/);
    expect(() => sessions.apply(0, { kind: 'no-op' })).toThrow(/R11/);
    expect(() => sessions.apply(1, { kind: 'unknown', number: 9 })).toThrow(/R11: slot 1 holds an entry of kind 9/);
    expect(sessions.next).toBe(1);
  });

  test.each([
    ['were acknowledged', 500, 498],
    ['are few', 2, 0],
  ])('counts the heap of sessions whose values %s', (_, values, acknowledged) => {
    const heap = (): number => (collectGarbage(), process.memoryUsage().heapUsed);
    const [sessions, before] = [new Sessions(), heap()];
    for (let i = 0; i < Math.min(10_000, 300_000 / values); i++) {
      const [client, session] = [i.toString(16).padStart(32, '0'), sessions.next];
      applyAll(sessions, open(client));
      for (let sequence = 1; sequence <= values; sequence++)
        applyAll(sessions, command(client, session, sequence, sequence === values ? acknowledged : 0));
    }
    // The test itself and compiled code take some, too.
    expect(heap() - before).toBeLessThan(1.1 * sessions.bytes + 1_000_000);
  });

  test('keeps full windows outside the heap (R14)', () => {
    const heap = (): number => (collectGarbage(), process.memoryUsage().heapUsed);
    const [sessions, before] = [new Sessions(), heap()];
    for (let i = 0; i < 300; i++) {
      const [client, session] = [i.toString(16).padStart(32, '0'), sessions.next];
      applyAll(sessions, open(client));
      for (let sequence = 1; sequence <= 1_024; sequence++)
        sessions.apply(sessions.next, command(client, session, sequence));
    }
    expect(heap() - before).toBeLessThan(sessions.bytes / 4);
  });

  test('needs memory for the numbers that took effect, not for those between them', () => {
    const sessions = withA();
    const before = sessions.bytes;
    sessions.apply(1, command(A, 0, 1_000));
    expect(sessions.bytes - before).toBeLessThan(100);
    for (let sequence = 1; sequence < 1_000; sequence++) sessions.apply(sequence + 1, command(A, 0, sequence));
    expect(sessions.bytes - before).toBeGreaterThan(10_000);
    expect(sessions.lookup(A, 0, 500)).toEqual({ kind: 'known', slot: 501 });
  });

  test('refuses bytes that are cut, of another version, or out of order', () => {
    const sessions = withA();
    applyAll(sessions, open(B), command(A, 0, 3));
    const bytes = atOnce(sessions.export());
    for (let cut = 0; cut < bytes.length; cut++)
      expect(() => Sessions.import(bytes.subarray(0, cut))).toThrow(/a session table/);
    expect(() => Sessions.import(Uint8Array.of(9))).toThrow(/format 9/);
    expect(() => Sessions.import(Uint8Array.from([...bytes, 0]))).toThrow(/in the middle of a request id/);
  });
});

const LIMITS_SMALL = { window: 16, sessionsMax: 3 };

/** Random logs of few clients and few numbers, full of duplicates, delays and acknowledgements. Most openings come first. */
const logs = fc
  .array(
    fc.oneof(
      { weight: 1, arbitrary: fc.nat(4).map((c) => open(clientOf(c))) },
      {
        weight: 12,
        arbitrary: fc
          .tuple(fc.nat(2), fc.option(fc.nat(12), { freq: 8 }), fc.integer({ min: 1, max: 30 }), fc.nat(40))
          .map(([c, other, sequence, back]) =>
            command(clientOf(c), other ?? c, sequence, Math.max(0, sequence - 1 - back)),
          ),
      },
      { weight: 1, arbitrary: fc.constant<Entry>({ kind: 'no-op' }) },
    ),
    { minLength: 40, maxLength: 120, size: 'max' },
  )
  .map((rest) => [open(clientOf(0)), open(clientOf(1)), open(clientOf(2)), ...rest]);

function clientOf(n: number): string {
  return String(n).repeat(32);
}

describe('over any log', () => {
  test('no number takes effect twice, and a duplicate names the slot of the effect', async () => {
    let duplicates = 0;
    await fc.assert(
      fc.property(logs, (log) => {
        const sessions = new Sessions(LIMITS_SMALL);
        const effects = new Map<string, number>();
        log.forEach((entry, slot) => {
          const applied = sessions.apply(slot, entry);
          if (entry.kind !== 'command') return;
          const id = `${entry.client}/${entry.session}/${entry.sequence}`;
          if (applied.kind === 'applied') {
            expect(effects.has(id)).toBe(false);
            effects.set(id, slot);
          } else if (applied.kind === 'duplicate') {
            duplicates++;
            expect(applied.slot).toBe(effects.get(id));
          } else if (applied.kind === 'refused' && applied.reason === 'session-unknown') {
            // Outcome none is promised here.
            expect(effects.has(id)).toBe(false);
          }
        });
      }),
      { numRuns: 300 },
    );
    expect(duplicates).toBeGreaterThan(100);
  });

  test('negative control: without the table the same logs give a number two effects', async () => {
    const once = fc.assert(
      fc.property(logs, (log) => {
        const ids = log.flatMap((e) => (e.kind === 'command' ? [`${e.client}/${e.session}/${e.sequence}`] : []));
        return new Set(ids).size === ids.length;
      }),
    );
    await expect(once).rejects.toThrow('Property failed');
  });

  test('lookup foretells what apply does', async () => {
    await fc.assert(
      fc.property(logs, (log) => {
        const sessions = new Sessions(LIMITS_SMALL);
        log.forEach((entry, slot) => {
          const known =
            entry.kind === 'command'
              ? sessions.lookup(entry.client, entry.session, entry.sequence, entry.acknowledged)
              : undefined;
          const applied = sessions.apply(slot, entry);
          if (known?.kind === 'new') expect(applied).toEqual({ kind: 'applied' });
          if (known?.kind === 'known') expect(applied).toEqual({ kind: 'duplicate', slot: known.slot });
          if (known?.kind === 'refused') expect(applied).toEqual(known);
        });
      }),
    );
  });

  test('a table that was exported and imported, whole or by rows, goes on as if nothing had happened', async () => {
    await fc.assert(
      fc.property(logs, fc.nat(120), (log, at) => {
        const whole = new Sessions(LIMITS_SMALL);
        const copies: Sessions[] = [];
        log.forEach((entry, slot) => {
          if (slot === at) {
            const bytes = atOnce(whole.export());
            const copy = Sessions.import(bytes, LIMITS_SMALL);
            expect(atOnce(copy.export())).toEqual(bytes);
            const rows = whole.usedSince(0).map((client) => whole.exportSession(client) ?? NONE);
            copies.push(copy, fromRows(whole.next, whole.expired, rows, LIMITS_SMALL));
          }
          const applied = whole.apply(slot, entry);
          for (const copy of copies) expect(copy.apply(slot, entry)).toEqual(applied);
        });
        for (const copy of copies) {
          expect(atOnce(copy.export())).toEqual(atOnce(whole.export()));
          expect(copy.fingerprint()).toEqual(whole.fingerprint());
        }
      }),
      { numRuns: 300 },
    );
  });

  test('the fingerprint is that of the state, whenever it was asked for, and differs where the state does', async () => {
    const seen = new Map<string, string>();
    await fc.assert(
      fc.property(logs, fc.integer({ min: 1, max: 9 }), (log, every) => {
        const asked = new Sessions(LIMITS_SMALL);
        const never = new Sessions(LIMITS_SMALL);
        log.forEach((entry, slot) => {
          asked.apply(slot, entry);
          never.apply(slot, entry);
          if (slot % every === 0) asked.fingerprint();
        });
        const print = Buffer.from(asked.fingerprint()).toString('hex');
        expect(Buffer.from(never.fingerprint()).toString('hex')).toBe(print);
        const state = Buffer.from(atOnce(asked.export())).toString('hex');
        expect(seen.get(print) ?? state).toBe(state);
        seen.set(print, state);
      }),
    );
    expect(seen.size).toBeGreaterThan(20);
  });

  test('what changed since a slot is what usedSince and onExpired tell', async () => {
    await fc.assert(
      fc.property(logs, fc.nat(100), (log, since) => {
        const sessions = new Sessions(LIMITS_SMALL);
        const rows = new Map<string, Uint8Array>();
        log.forEach((entry, slot) => {
          sessions.apply(slot, entry);
          if (slot === since) for (const c of sessions.usedSince(0)) rows.set(c, sessions.exportSession(c) ?? NONE);
          if (slot === since) sessions.onExpired = (client) => void rows.delete(client);
        });
        if (log.length <= since) return;
        for (const c of sessions.usedSince(since)) rows.set(c, sessions.exportSession(c) ?? NONE);
        const again = fromRows(sessions.next, sessions.expired, rows.values(), LIMITS_SMALL);
        expect(atOnce(again.export())).toEqual(atOnce(sessions.export()));
      }),
    );
  });
});

test('a table in which more numbers took effect than it has slots is refused (R14)', () => {
  // Three slots, and one session that was last used in slot 2.
  const tableWith = (count: number): Uint8Array =>
    Uint8Array.of(4, 3, 0, 1, ...new Uint8Array(16), 2, 2, 0, count, ...new Uint8Array(6 * count + 1).fill(1));
  expect(Sessions.import(tableWith(2)).size).toBe(1);
  expect(() => Sessions.import(tableWith(4))).toThrow('4 numbers that took effect in only 3 slots');
});
