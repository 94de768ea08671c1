/** gRPC's reflection service. */
import { EventEmitter } from 'node:events';
import { readFileSync } from 'node:fs';
import { isShortage } from '../base/disk.ts';
import { SynodError, messageOf } from '../base/errors.ts';
import type { BidiHandler } from '../wire/calls.ts';
import { withShortRequests } from './methods.ts';
import type { ServedService } from './methods.ts';

/** `file` has a FileDescriptorSet. Throws FAILED_PRECONDITION if it cannot be read, RESOURCE_EXHAUSTED if only not now. */
export async function reflectionServices(file: string): Promise<ServedService[]> {
  // Loaded only here: they take as much memory as the rest of a role.
  const { loadFileDescriptorSetFromBuffer } = await import('@grpc/proto-loader');
  const { ReflectionService } = await import('@grpc/reflection');
  const services: ServedService[] = [];
  new ReflectionService(loadFileDescriptorSetFromBuffer(descriptorsIn(file))).addToServer({
    addService: (definition, handlers) => {
      const adapted = Object.entries(handlers).map(([name, each]) => [name, adapt(each as never)] as const);
      services.push({ definition: withShortRequests(definition), handlers: Object.fromEntries(adapted) });
    },
  });
  return services;
}

/** The library's handlers expect a stream of Node. */
function adapt(handler: (duplex: EventEmitter) => void): BidiHandler<unknown, unknown> {
  return (stream) => {
    const duplex = Object.assign(new EventEmitter(), {
      write: (answer: unknown) => stream.send(answer) || stream.pause(),
      end: () => stream.end(),
    });
    stream.onDrain = () => stream.resume();
    handler(duplex);
    return { onMessage: (request) => void duplex.emit('data', request), onEnd: () => void duplex.emit('end') };
  };
}

function descriptorsIn(file: string): Buffer {
  try {
    return readFileSync(file);
  } catch (error) {
    const code = isShortage(error) ? 'RESOURCE_EXHAUSTED' : 'FAILED_PRECONDITION';
    throw new SynodError(code, `reflection: the descriptor file cannot be read: ${messageOf(error)}`);
  }
}
