/**
 * Goal: the outcome of a failed call is derived correctly from the error texts of grpc-js. Method: statuses as grpc-js
 * produces them.
 */
import { expect, test } from '@jest/globals';
import { connect } from '#shared/rpc/connection.ts';
import { LearnerServiceService } from '#shared/wire/gen/synod/v1/learner_service.ts';
import { errorReader } from '#shared/client/errors.ts';

const INTERNAL = 13;
const UNAVAILABLE = 14;

test.each([
  ['Stream refused by server', 'none'],
  ['No connection established. Last error: connect ECONNREFUSED', 'none'],
  // The request may have arrived before the connection dropped.
  ['Connection dropped', 'unknown'],
])('a call that ended with "%s" has the outcome %s', (details, outcome) => {
  const error = errorReader('a:1')({ code: UNAVAILABLE, details, get: () => undefined });
  expect(error).toMatchObject({ code: 'UNAVAILABLE', outcome });
});

test('a connection that ended without an error is said to have ended', () => {
  const details = 'No connection established. Last error: null. Resolution note: ';
  const error = errorReader('a:1')({ code: UNAVAILABLE, details, get: () => undefined });
  expect(error.message).toBe('nobody answers at a:1: the connection ended');
});

test('a call that waited for a connection which was given up names the address', async () => {
  const connection = connect('127.0.0.1:1');
  const call = connection.unary(LearnerServiceService.status, { header: undefined }, { timeoutMs: 60_000 });
  connection.close();
  await expect(call).rejects.toThrow('the attempt to connect to 127.0.0.1:1 was given up');
});

test('a connection that was dropped is named, with what may be the cause', () => {
  const messageOf = (details: string): string =>
    errorReader('a:1')({ code: UNAVAILABLE, details, get: () => undefined }).message;
  expect(messageOf('Connection dropped')).toMatch(/^the connection to a:1 .*ping.*overloaded/);
  // Negative control: a member's own message is left unchanged.
  expect(messageOf('no quorum')).toBe('no quorum');
});

test.each([
  [UNAVAILABLE, 'read ECONNRESET'],
  [UNAVAILABLE, 'read ETIMEDOUT'],
  [UNAVAILABLE, 'Write error: write EPIPE'],
  [INTERNAL, 'Received RST_STREAM with code 2 (Internal server error)'],
])('a call that broke with code %i and "%s" names the address, and may have taken effect', (code, details) => {
  const error = errorReader('a:1')({ code, details, get: () => undefined });
  expect(error.message).toContain(`the call to a:1 broke off (${details})`);
  expect(error.outcome).toBe('unknown');
  // Negative control: a status with an outcome trailer comes from a member, so its text is left unchanged.
  expect(errorReader('a:1')({ code, details, get: () => 'none' }).message).toBe(details);
});
