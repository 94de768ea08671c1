/** The process of relay.ts: `node relay-main.ts ADDRESS TLS_FILES_AS_JSON`. */
import type { TlsFiles } from '#shared/client/tls.ts';
import { connectToStore } from '../support/store-clients.ts';
import type { RelayedAnswer, RelayedCall } from './relay.ts';

const [address = '', tls = ''] = process.argv.slice(2);
const link = connectToStore(address, JSON.parse(tls) as TlsFiles);

process.on('message', ({ id, request, timeoutMs }: RelayedCall) => {
  void link.call(request, timeoutMs).then((told) => process.send?.({ id, told } satisfies RelayedAnswer));
});
