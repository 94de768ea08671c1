/** Goal: a certificate proves exactly the member or the person that its SPIFFE id names. Method: names as Node writes them. */
import { describe, expect, test } from '@jest/globals';
import { sourceOf } from '#shared/rpc/guard.ts';
import { Identities, SPIFFE_IDS, isIdForm } from '#shared/rpc/tls/identity.ts';
import { ANONYMOUS } from '#shared/wire/codec/header.ts';

const here = new Identities('Shop');

describe('a certificate names', () => {
  test.each([
    ['URI:spiffe://shop/acceptor/3, DNS:a, IP Address:10.0.0.1', 'acceptor', 3, 'acceptor 3'],
    ['DNS:localhost, URI:spiffe://shop/learner', 'learner', undefined, 'all learners'],
    ['URI:spiffe://shop/proposer/synod-proposer-2', 'proposer', 2, 'proposer 2'],
    ['URI:spiffe://shop/operator/ann', 'operator', undefined, 'operator ann'],
    ['URI:spiffe://shop/client/acceptor', 'client', undefined, 'client acceptor'],
  ])('%s', (names, role, id, name) => {
    expect(here.read(names)).toEqual({ role, id, name });
  });
});

describe('a certificate names nobody', () => {
  test.each([
    ['without a URI', 'DNS:acceptor', 'must have one URI'],
    ['without any name', undefined, 'must have one URI'],
    ['with two URIs', 'URI:spiffe://shop/acceptor/1, URI:spiffe://shop/operator/x', 'must have one URI'],
    ['of another cluster', 'URI:spiffe://market/acceptor/1', 'not spiffe://market/acceptor/1'],
    ['of no known role', 'URI:spiffe://shop/admin/ann', 'must look like spiffe://shop/{role}/{id}'],
    ['with an id that is too great', 'URI:spiffe://shop/acceptor/65536', 'must look like'],
    ['with id 0', 'URI:spiffe://shop/acceptor/0', 'must look like'],
    ['with more behind its id', 'URI:spiffe://shop/acceptor/1/2', 'must look like'],
    ['whose id is only a part of another name', 'DNS:"x, URI:spiffe://shop/acceptor/1"', 'must have one URI'],
  ])('%s', (_, names, why) => {
    expect(here.read(names)).toEqual(expect.stringContaining(why));
  });
});

test('ids that others issue are read by the form that is set', () => {
  const mesh = new Identities('shop', 'spiffe://cluster.local/ns/synod/sa/synod-{role}');
  expect(mesh.read('URI:spiffe://cluster.local/ns/synod/sa/synod-acceptor')).toMatchObject({ role: 'acceptor' });
  expect(mesh.read('URI:spiffe://clusterXlocal/ns/synod/sa/synod-acceptor')).toEqual(expect.any(String));
});

test.each([
  [SPIFFE_IDS, true],
  ['spiffe://a/{role}', true],
  ['spiffe://a/{id}', false],
  ['https://a/{role}', false],
  ['spiffe://a/{role}/{role}', false],
  ['spiffe://a/{role}/{id}/{id}', false],
])('%s can be set: %s', (form, can) => {
  expect(isIdForm(form)).toBe(can);
});

test('callers without a certificate are told apart by their connections, and others by their certificates', () => {
  const call = { identity: {}, peer: '127.0.0.1:5' };
  expect(sourceOf(call, ANONYMOUS)).toBe('127.0.0.1:5');
  expect(sourceOf(call, { ...ANONYMOUS, name: 'client ann' })).toBe('client ann');
});
