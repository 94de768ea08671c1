/** What a process needs to run the acceptor, alone or in `synod node`. */
import type { RoleProgram } from '#shared/host/main.ts';
import { openData, startAcceptor } from './start.ts';
import { acceptorSettings } from '../config.ts';

export const acceptorProgram: RoleProgram<typeof acceptorSettings> = {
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
};
