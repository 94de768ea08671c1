/** The acceptor as a program: `node dist/services/acceptor/main.js --help`. */
import { runRole } from '../../shared/host/main.ts';
import { openData, startAcceptor } from './grpc/start.ts';
import { acceptorSettings } from './config.ts';

runRole({
  role: 'acceptor',
  summary: 'an acceptor of a Synod cluster: it promises and votes, and keeps both in a journal.',
  settings: acceptorSettings,
  start: async (config, ports) => {
    const data = await openData(config.data, (reason) => {
      ports.onFatal(reason, undefined);
    });
    const acceptor = await startAcceptor(config, data.disk, ports);
    return {
      address: acceptor.address,
      http: acceptor.http,
      stop: async (graceMs) => {
        try {
          await acceptor.stop(graceMs);
        } finally {
          await data.release();
        }
      },
    };
  },
});
