/** Goal: a learner leaves an address to another learner only if that one would serve a store there now. Method: lists of claims. */
import { expect, test } from '@jest/globals';
import { presentClaims } from '../../../services/learner/etcd/grpc/claims.ts';
import { DEFAULT_STORE } from '#shared/machine/stores.ts';

const claim = (number: number, port: number, at: number) => ({
  entry: { ...DEFAULT_STORE, number, port },
  learner: 'learner-2',
  urls: [`http://Synod-Read:${at}`],
});
const ofDefault = claim(DEFAULT_STORE.number, 0, 2379);

test('addresses from before a restore that swapped the ports of two stores are no claims', () => {
  expect(presentClaims([ofDefault, claim(2, 10, 2399), claim(3, 20, 2389)])).toEqual([ofDefault]);
});

test('control: addresses that fit the ports are claims, and so are all of a learner whose first address is unknown', () => {
  const fitting = [ofDefault, claim(2, 10, 2389)];
  expect(presentClaims(fitting)).toEqual(fitting);
  expect(presentClaims([claim(2, 10, 2399)])).toHaveLength(1);
});

test('an address beyond the last port is no claim, and spoils no other', () => {
  const sound = [claim(DEFAULT_STORE.number, 0, 65_520), claim(2, 10, 65_530)];
  expect(presentClaims([...sound, claim(3, 20, 65_540)])).toEqual(sound);
});
