/**
 * The standard gRPC reflection service. Its libraries are loaded on the first call, because they use as much memory as
 * the rest of a role.
 */
import { EventEmitter } from 'node:events';
import { readFile } from 'node:fs/promises';
import type { MethodDefinition } from '@grpc/grpc-js';
import { isShortage } from '#shared/base/disk.ts';
import { SynodError, messageOf } from '#shared/base/errors.ts';
import type { BidiHandler, Stream } from '#shared/wire/calls.ts';
import { withShortRequests } from './methods.ts';
import type { ServedService } from './methods.ts';

const PATHS = ['v1', 'v1alpha'].map((version) => `/grpc.reflection.${version}.ServerReflection/ServerReflectionInfo`);

interface LibraryMethod extends MethodDefinition<unknown, unknown> {
  readonly handle: (duplex: EventEmitter) => void;
}

/**
 * Returns the reflection services for `file`, which contains a FileDescriptorSet. Only the services in `names` are
 * listed.
 */
export function reflectionServices(file: string, names: readonly string[]): ServedService[] {
  let library: Promise<ReadonlyMap<string, LibraryMethod>> | undefined;
  const load = (): Promise<ReadonlyMap<string, LibraryMethod>> =>
    (library ??= loadLibrary(file, names).catch((error: unknown) => {
      library = undefined;
      throw error;
    }));
  const same = (bytes: Buffer): Buffer => bytes;
  const codecs = {
    requestSerialize: same,
    requestDeserialize: (bytes: Buffer) => Buffer.from(bytes),
    responseSerialize: same,
    responseDeserialize: same,
  };
  return PATHS.map((path) => {
    const info: BidiHandler<Buffer, Buffer> = (stream) => {
      const opened = load().then((methods) => open(methods.get(path) as LibraryMethod, stream));
      const pass = (request?: Buffer): Promise<void> =>
        opened.then((write) => write(request)).catch((error: unknown) => stream.fail(error));
      opened.catch((error: unknown) => stream.fail(error));
      return { onMessage: pass, onEnd: () => void pass() };
    };
    const definition = { info: { path, requestStream: true, responseStream: true, ...codecs } };
    return { definition: withShortRequests(definition), handlers: { info } };
  });
}

async function loadLibrary(file: string, names: readonly string[]): Promise<ReadonlyMap<string, LibraryMethod>> {
  const descriptors = await readFile(file).catch((error: unknown) => {
    const code = isShortage(error) ? 'RESOURCE_EXHAUSTED' : 'FAILED_PRECONDITION';
    throw new SynodError(code, `reflection: the descriptor file cannot be read: ${messageOf(error)}`);
  });
  const { loadFileDescriptorSetFromBuffer } = await import('@grpc/proto-loader');
  const { ReflectionService } = await import('@grpc/reflection');
  const methods = new Map<string, LibraryMethod>();
  new ReflectionService(loadFileDescriptorSetFromBuffer(descriptors), { services: [...names] }).addToServer({
    addService: (definition, handlers) => {
      for (const [name, method] of Object.entries(definition))
        methods.set(method.path, { ...method, handle: handlers[name] as never });
    },
  });
  return methods;
}

/**
 * Adapts our stream to the Node-style stream that the library's handler expects. Call the returned function with each
 * request, and with undefined at the end.
 */
function open(method: LibraryMethod, stream: Stream<Buffer>): (request: Buffer | undefined) => void {
  const duplex = Object.assign(new EventEmitter(), {
    write: (answer: unknown) => stream.send(method.responseSerialize(answer)) || stream.pause(),
    end: () => stream.end(),
  });
  stream.onDrain = () => stream.resume();
  method.handle(duplex);
  return (request) => {
    if (request === undefined) duplex.emit('end');
    else duplex.emit('data', decode(method, request));
  };
}

function decode({ requestDeserialize }: LibraryMethod, request: Buffer): unknown {
  try {
    return requestDeserialize(request);
  } catch (error) {
    throw new SynodError('INVALID_ARGUMENT', `reflection: the request cannot be read: ${messageOf(error)}`);
  }
}
