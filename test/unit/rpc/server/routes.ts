/** Methods that answer each message with the same one. */
import type { Route } from '#shared/rpc/server/call.ts';

/** One message. */
export const ECHO: Route = {
  kind: 'single',
  handle: (message, call) => {
    call.respond(message);
  },
};

/** Any number of messages. */
export const ECHOES: Route = {
  kind: 'stream',
  open: (call) => ({
    onMessage: (message) => {
      call.write(message);
    },
    onEnd: () => {
      call.end();
    },
  }),
};
