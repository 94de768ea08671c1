/** A server at the address of a member. It passes all calls on to the real one, and spoils the answers that other members get. */
import { Metadata, Server, ServerCredentials, status as STATUS } from '@grpc/grpc-js';
import type { Client, ServerDuplexStream } from '@grpc/grpc-js';
import { SECRET_HEADER } from '../../shared/platform/membership-secret.ts';
import { grpcClient } from '../support/grpc-client.ts';
import type { Prng } from '../support/prng.ts';
import { kindsOf, nameOf } from './answers.ts';
import type { Forger, Wrong } from './answers.ts';
import { METHODS } from './message.ts';
import type { Method } from './message.ts';

const ANY_SIZE = { 'grpc.max_receive_message_length': -1, 'grpc.max_send_message_length': -1 };
const CODES = Object.values(STATUS).filter((each) => typeof each !== 'string');
const same = (bytes: Buffer): Buffer => bytes;

export interface Spoiling {
  readonly prng: Prng;
  readonly forger: Forger;
  /** By kind: the wrong answers that were written to open calls. */
  readonly sent: Map<string, number>;
}

export class Front {
  /** Undefined: all answers pass as they are. */
  spoiling: Spoiling | undefined;
  readonly #server = new Server(ANY_SIZE);
  readonly #client: Client;

  constructor(address: string, behind: string) {
    // The real member is started later, and again and again.
    this.#client = grpcClient(behind, { ...ANY_SIZE, 'grpc.max_reconnect_backoff_ms': 100 });
    for (const method of METHODS) {
      const pass = (call: ServerDuplexStream<Buffer, Buffer>): void => {
        this.#pass(method, call);
      };
      this.#server.register(method.path, pass, same, same, 'bidi');
    }
    this.#server.bindAsync(address, ServerCredentials.createInsecure(), (error) => {
      if (error !== null) throw error;
    });
  }

  close(): void {
    this.#server.forceShutdown();
    this.#client.close();
  }

  #pass(method: Method, call: ServerDuplexStream<Buffer, Buffer>): void {
    const real = this.#client.makeBidiStreamRequest(method.path, same, same, call.metadata);
    const isMember = call.metadata.get(SECRET_HEADER).length > 0;
    let [isOpen, hasAnswered, isUnread] = [true, false, false];
    const end = (code: STATUS, details: string, metadata = new Metadata()): void => {
      if (!isOpen) return;
      isOpen = false;
      if (code === STATUS.OK) call.end(metadata);
      else call.emit('error', { code, details, metadata });
      real.cancel();
    };
    /** Whether it has answered. */
    const spoil = (make: (forger: Forger) => Wrong | undefined): boolean => {
      // A caller may read nothing behind a frame that it refuses, and what it does not read must not count. So it is heard again first.
      if (!isOpen || !isMember || this.spoiling === undefined || isUnread) return false;
      const { prng, forger, sent } = this.spoiling;
      // Streams must last for a while, so that their callers get far.
      const isDue = prng.chance(hasAnswered ? 0.25 : 0.5);
      if (isDue && prng.chance(0.08)) {
        end(prng.pick(CODES), `a wrong end of ${nameOf(method)}`);
        return true;
      }
      // Some calls are rare, so a kind that was never wrong does not wait for its chance.
      const wrong = isDue || kindsOf(method).some((kind) => !sent.has(kind)) ? make(forger) : undefined;
      if (wrong === undefined || (!isDue && sent.has(wrong.kind))) return false;
      isUnread = true;
      call.write(wrong.frame);
      sent.set(wrong.kind, (sent.get(wrong.kind) ?? 0) + 1);
      return true;
    };
    const add = (): void => {
      if (method.responseStream && hasAnswered) spoil((forger) => forger.madeUp(method));
    };
    call.on('data', (frame: Buffer) => {
      isUnread = false;
      real.write(frame);
      add();
    });
    call.on('end', () => real.end());
    call.on('cancelled', () => {
      isOpen = false;
      real.cancel();
    });
    real.on('data', (frame: Buffer) => {
      if (!spoil((forger) => forger.changed(method, frame)) && isOpen) call.write(frame);
      hasAnswered = true;
      add();
    });
    real.on('error', () => undefined);
    real.on('status', ({ code, details, metadata }) => {
      end(code, details, metadata);
    });
  }
}
