/**
 * A state machine of your own: seats that are reserved by name. See docs/use/state-machines.md.
 *
 *   SYNOD_MACHINES=docs/examples/seats.mjs npm start
 *   synodctl execute seats '{"reserve":"12A","for":"Ada"}'
 *   synodctl ask seats '{"seat":"12A"}'
 */
/** A row has a key of up to 1,900 bytes. */
const SEAT_MAX = 20;

const encode = (value) => new TextEncoder().encode(JSON.stringify(value));
const decode = (bytes) => JSON.parse(new TextDecoder().decode(bytes));
/** What a client sent. */
const objectOf = (bytes) => {
  try {
    return Object(decode(bytes));
  } catch {
    throw refuse('JSON is expected, such as {"reserve":"12A","for":"Ada"} or {"seat":"12A"}');
  }
};

/**
 * In `check` and `read`, an error with this code reaches the client as its own mistake. Never throw in `apply`: any error there stops the
 * log at every learner. Return the refusal as the result instead.
 */
const refuse = (message) => Object.assign(new Error(message), { code: 'INVALID_ARGUMENT' });

const seats = {
  /** At the learner that was asked, before the command enters the log: refuse what `apply` would not understand. */
  check(bytes) {
    const { reserve, cancel, for: name } = objectOf(bytes);
    if ((reserve ?? cancel)?.length > SEAT_MAX) throw refuse(`a seat has up to ${SEAT_MAX} characters`);
    if (typeof cancel === 'string') return encode({ cancel });
    if (typeof reserve === 'string' && typeof name === 'string') return encode({ reserve, for: name });
    throw refuse('a command has "reserve" and "for", or "cancel"');
  },

  /** At every learner, in the order of the log. Only the command and the rows may decide. */
  apply(bytes, rows) {
    const { reserve, cancel, for: name } = decode(bytes);
    if (cancel !== undefined) {
      rows.delete(encode(cancel));
      return encode({ seat: cancel, for: null });
    }
    const taken = rows.get(encode(reserve));
    // The first reservation counts, however many arrive at once.
    if (taken === undefined) rows.set(encode(reserve), encode(name));
    return encode({ seat: reserve, for: taken === undefined ? name : decode(taken) });
  },

  /** At one learner. Changes nothing. */
  read(bytes, rows) {
    const { seat } = objectOf(bytes);
    if (typeof seat !== 'string' || seat === '') throw refuse('a question has a "seat"');
    const taken = rows.get(encode(seat));
    return encode({ seat, for: taken === undefined ? null : decode(taken) });
  },
};

export const machines = { seats };
