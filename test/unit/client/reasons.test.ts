/**
 * Goal: programs can tell why a call failed without parsing its message, and released clients that do parse some
 * messages keep working.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { expect, test } from '@jest/globals';
import { SynodError } from '#shared/base/errors.ts';
import { errorReader } from '#shared/client/errors.ts';
import { endedWatchError, storeErrorReader } from '#shared/client/store/errors.ts';
import { Refusal } from '#shared/kv/errors.ts';
import { statusOf } from '#shared/wire/status.ts';
import type { ReceivedStatus } from '#shared/wire/status.ts';

function received(error: SynodError): ReceivedStatus {
  const { code, details, trailers } = statusOf(error);
  return { code, details, get: (name) => trailers[name] };
}

test('a reason travels to the caller, also in an error that wraps it, unless it is about the connections of the member', () => {
  const stopped = new SynodError('FAILED_PRECONDITION', 'any words').because('log-stopped');
  const wrapped = new SynodError('UNAVAILABLE', 'other words', 'none', stopped);
  const own = new SynodError('UNAVAILABLE', 'no proposer').because('connection-refused');
  const reasons = [stopped, wrapped, own].map((error) => errorReader('a:1')(received(error)).reason);
  expect(reasons).toEqual(['log-stopped', 'log-stopped', 'unavailable']);
});

test.each([
  ['mvcc: required revision has been compacted', 'compacted'],
  ['mvcc: required revision is a future revision', 'future-revision'],
  ['mvcc: database space exceeded', 'no-space'],
  ['too many requests', 'too-many-requests'],
  ['request is too large', 'message-too-large'],
  ['the store has keys', 'store-not-empty'],
  ['lease already exists', 'already-exists'],
  ['requested lease not found', 'no-such-lease'],
  ['authentication is not enabled', 'auth-disabled'],
  ['authentication failed, invalid user ID or password', 'auth-failed'],
  ['user name is empty', 'user-required'],
  ['invalid auth token', 'token-expired'],
  ['permission denied', 'permission-denied'],
])('"%s" of a store has the reason %s, in a status and at the end of a watch', (text, reason) => {
  const refusal = new Refusal(text as Refusal['text']);
  expect(storeErrorReader('a:1', {})(received(refusal)).reason).toBe(reason);
  expect(endedWatchError(`rpc error: code = Unknown desc = ${refusal.message}`).reason).toBe(reason);
});

test('a sentence without a reason of its own has that of its code', () => {
  expect(storeErrorReader('a:1', {})(received(new Refusal('key not found'))).reason).toBe('invalid-request');
});

const SOURCES = ['shared', 'services/learner', 'services/proposer']
  .flatMap((root) => readdirSync(root, { recursive: true, encoding: 'utf8' }).map((path) => `${root}/${path}`))
  .filter((path) => path.endsWith('.ts') && !/^shared.(client|ops)/.test(path))
  .map((path) => readFileSync(path, 'utf8'));

test.each([
  /`the message is for cluster /,
  /`the message is for configuration /,
  /`log "\$\{\w+\}" is stopped at slot \$\{\w+\} of this learner/,
  /`log "\$\{\w+\}" does not end at this learner's last slot/,
  /`there is no log "\$\{\w+\}": a quorum/,
  /takes no subscribers yet/,
  /`there is no method /,
])('members still say %s, which clients of 0.2.0 look for', (words) => {
  expect(SOURCES.some((source) => words.test(source))).toBe(true);
});
