/** gRPC's reflection service. Its callers need no certificate and pass no guard, so it has limits of its own. */
import { readFileSync } from 'node:fs';
import { status as STATUS } from '@grpc/grpc-js';
import type { ServerDuplexStream, ServiceDefinition } from '@grpc/grpc-js';
import { loadFileDescriptorSetFromBuffer } from '@grpc/proto-loader';
import { ReflectionService } from '@grpc/reflection';
import { SynodError, messageOf } from '../base/errors.ts';
import type { PacedStream, Services } from './server/grpc-js.ts';
import { isShortage } from '../base/disk.ts';
import { Slices } from '../process/shared-work.ts';

/** Each keeps its call, with the headers (R14). */
const STREAMS_MAX = 100;
/** A request names a file or a symbol, and its answer repeats it. */
const REQUEST_BYTES_MAX = 1_024;

/** A stream with more unread answers than this takes no requests until its caller has read them. */
const UNREAD_BYTES_MAX = 256 * 1024;

type Stream = ServerDuplexStream<unknown, unknown> & PacedStream;

/** `file` has a FileDescriptorSet. Throws FAILED_PRECONDITION if it cannot be read, RESOURCE_EXHAUSTED if only not now. */
export function addReflection(services: Services, file: string): void {
  const streams = new Set<Stream>();
  const slices = new Slices();
  const limited = (handler: (stream: Stream) => void) => (stream: Stream) => {
    if (streams.size >= STREAMS_MAX) {
      const details = `${String(STREAMS_MAX)} callers use the reflection of this server (the limit): try again later`;
      stream.emit('error', { code: STATUS.RESOURCE_EXHAUSTED, details });
      return;
    }
    const peer = stream.getPeer();
    streams.add(stream);
    // A message in line keeps its stream in memory, and so its place.
    let isInLine = false;
    stream.once('close', () => {
      if (isInLine) slices.do(peer, () => streams.delete(stream));
      else streams.delete(stream);
    });
    // One frame may hold thousands of requests, each for all descriptors.
    stream.pace = (_bytes, take) => {
      isInLine = true;
      slices.do(peer, () => {
        isInLine = false;
        take();
        if (stream.writableLength > UNREAD_BYTES_MAX) stream.pause().once('drain', () => stream.resume());
      });
    };
    handler(stream);
  };
  new ReflectionService(loadFileDescriptorSetFromBuffer(descriptorsIn(file))).addToServer({
    addService: (definition, handlers) => {
      const entries = Object.entries(handlers).map(
        ([name, each]) => [name, limited(each as (stream: Stream) => void)] as const,
      );
      services.addService(withShortRequests(definition), Object.fromEntries(entries));
    },
  });
}

function withShortRequests(definition: ServiceDefinition): ServiceDefinition {
  return Object.fromEntries(
    Object.entries(definition).map(([name, method]) => {
      const requestDeserialize = (bytes: Buffer): unknown => {
        if (bytes.length <= REQUEST_BYTES_MAX) return method.requestDeserialize(bytes);
        throw new Error(`it has ${bytes.length} bytes; the limit is ${String(REQUEST_BYTES_MAX)}`);
      };
      return [name, { ...method, requestDeserialize }];
    }),
  );
}

function descriptorsIn(file: string): Buffer {
  try {
    return readFileSync(file);
  } catch (error) {
    const code = isShortage(error) ? 'RESOURCE_EXHAUSTED' : 'FAILED_PRECONDITION';
    throw new SynodError(code, `reflection: the descriptor file cannot be read: ${messageOf(error)}`);
  }
}
