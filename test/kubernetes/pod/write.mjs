/**
 * `node write.mjs NAME` runs in the load pod. Two clients write until SIGTERM, and print an `Answer` (ledger.ts) for
 * each write.
 */
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '/synod/dist/shared/client/index.js';

const grpc = createRequire('/synod/')('@grpc/grpc-js');
const { loadFileDescriptorSetFromBuffer } = createRequire('/synod/')('@grpc/proto-loader');

const PAUSE_MS = 100;
const TIMEOUT_MS = 10_000;
const [name] = process.argv.slice(2);
const pod = randomBytes(3).toString('hex');

const synod = connect({ timeoutMs: TIMEOUT_MS });
const propose = async (value) => (await synod.propose(name, value)).slot;

// Use plain grpc-js for puts, because Synod's client would retry them. Like etcd's client, this waits for a connection
// and sends each put once.
const files = ['CA', 'KEY', 'CERT'].map((file) => readFileSync(process.env[`SYNOD_TLS_${file}`]));
const services = loadFileDescriptorSetFromBuffer(readFileSync('/synod/dist/synod.binpb'), { longs: Number });
const KV = grpc.makeClientConstructor(services['etcdserverpb.KV'], 'etcdserverpb.KV');
const etcd = new KV('synod-read.synod:2379', grpc.credentials.createSsl(...files), {
  'grpc.max_reconnect_backoff_ms': 2_000,
  'grpc.service_config_disable_resolution': 1,
});
const put = (value) =>
  new Promise((resolve, reject) => {
    const request = {
      key: Buffer.from(`${name}/${value}`),
      value: Buffer.from(value),
    };
    etcd.put(
      request,
      new grpc.Metadata({ waitForReady: true }),
      { deadline: Date.now() + TIMEOUT_MS },
      (error, answer) => (error ? reject(error) : resolve(Number(answer.header.revision))),
    );
  });

async function writeForEver(client, write) {
  for (let number = 1; ; number++) {
    const value = `${client}-${pod}-${number}`;
    const answer = await write(value).then(
      (place) => ({ place }),
      ({ message, metadata, outcome }) => ({
        error: [message, ...(metadata?.get('synod-cause') ?? [])].join(': '),
        outcome,
      }),
    );
    process.stdout.write(`${JSON.stringify({ client, value, at: Date.now(), ...answer })}\n`);
    await sleep(PAUSE_MS);
  }
}

process.on('SIGTERM', () => process.exit());
await Promise.all([writeForEver('grpc', propose), writeForEver('etcd', put)]);
