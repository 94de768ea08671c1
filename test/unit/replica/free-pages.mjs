/**
 * Writes a fixed history to a new LMDB store: small and large transactions, values of many sizes, snapshots and restarts.
 * usage: node free-pages.mjs FOLDER OPTIONS_AS_JSON
 */
import { open } from 'lmdb';

const TRANSACTIONS = 1_200;
const KEYS = 6_000;
const PAGE_BYTES = 4_096;

const [path, given] = process.argv.slice(2);
const options = { path, encoding: 'binary', keyEncoding: 'binary', noSubdir: false, ...JSON.parse(given) };
const opened = () => open({ ...options, overlappingSync: false, noSync: true, pageSize: PAGE_BYTES });

/** xorshift32. The history depends on the order of the calls. */
let state = 2_027_808_452;
function below(limit) {
  state ^= state << 13;
  state ^= state >>> 17;
  state ^= state << 5;
  return (state >>> 0) % limit;
}

function keyOf(number) {
  const key = Buffer.alloc(5 + (number % 37 === 0 ? 1_900 : number % 20));
  key.writeUInt32BE(number, 1);
  return key;
}

const SIZES = [
  () => below(200),
  () => below(PAGE_BYTES),
  () => PAGE_BYTES / 2 + below(2 * PAGE_BYTES),
  () => below(below(50) === 0 ? 300_000 : 3 * PAGE_BYTES),
];
const zeros = Buffer.alloc(300_000);
const someValue = () => zeros.subarray(0, SIZES[below(SIZES.length)]());

function change(db) {
  const kind = below(40);
  const count = kind < 12 ? below(kind < 4 ? KEYS : 200) : 1 + below(6);
  const [first, step, puts] = [below(KEYS), 1 + below(3), below(3)];
  for (let at = 0; at < count; at++) {
    const key = keyOf(kind % 2 === 1 ? below(KEYS) : (first + at * step) % KEYS);
    if (puts === 0 || (puts === 1 && below(2) === 1)) {
      db.remove(key);
      continue;
    }
    db.put(key, someValue());
    if (below(10) > 0) continue;
    if (below(2) === 1) db.remove(key);
    else db.put(key, someValue());
  }
}

let db = opened();
const snapshots = [];
for (let done = 0; done < TRANSACTIONS; done++) {
  // A timer would end the shared read transaction, and its moment would change which pages are free.
  db.resetReadTxn();
  await db.batch(() => change(db));
  if (below(60) === 0) {
    db.resetReadTxn();
    snapshots.push(db.useReadTransaction());
  }
  if (snapshots.length > 0 && below(20) === 0) snapshots.shift().done();
  if (below(150) === 0) {
    for (const snapshot of snapshots.splice(0)) snapshot.done();
    await db.close();
    db = opened();
  }
}
for (const snapshot of snapshots) snapshot.done();
await db.close();
