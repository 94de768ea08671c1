/**
 * `node read.mjs NAME` runs in the load pod. It prints the writes of write.mjs that the cluster contains, as a JSON
 * list of `Held` (ledger.ts).
 */
import { connect } from '/synod/dist/shared/client/index.js';

const [name] = process.argv.slice(2);
const synod = connect({ timeoutMs: 60_000 });
const keys = await synod.store.list(`${name}/`);
const held = keys.map(({ text, modRevision }) => ({ client: 'etcd', value: text, place: modRevision }));
const { end } = await synod.end(name);
for (let from = 0; from < end;) {
  const { entries, next } = await synod.read(name, { from });
  for (const { text, slot } of entries) held.push({ client: 'grpc', value: text, place: slot });
  from = next;
}
synod.close();
process.stdout.write(JSON.stringify(held));
