/** proto/client/synod.proto is a subset of the services that members serve. */
import { join } from 'node:path';
import { expect, test } from '@jest/globals';
import { loadSync } from '@grpc/proto-loader';
import { PROTO } from '../../support/reflect.ts';

const client = loadSync(join(PROTO, 'client/synod.proto'));
const whole = loadSync(['synod/v1/proposer_service.proto', 'synod/v1/learner_service.proto'], { includeDirs: [PROTO] });

/** A line for each field of a message, or for each method of a service. */
function linesOf(definition): string[] {
  if (definition.type !== undefined)
    return definition.type.field.map(({ name, number, label, type, typeName }) =>
      [name, number, label, type, typeName].join(),
    );
  return Object.values(definition).map(({ path, requestStream, responseStream, requestType, responseType }) =>
    [path, requestStream, responseStream, requestType.type.name, responseType.type.name].join(),
  );
}

test.each(Object.keys(client))('%s has only what the members have, under the same names, numbers and types', (name) => {
  expect(linesOf(client[name]).length).toBeGreaterThan(0);
  expect(linesOf(whole[name])).toEqual(expect.arrayContaining(linesOf(client[name])));
});
