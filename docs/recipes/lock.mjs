// A lock with a fenced resource. Workers take turns to pay into an account that is not stored in Synod.
//
//   node docs/recipes/lock.mjs        the account and a first worker
//   node docs/recipes/lock.mjs URL    another worker
import { once } from 'node:events';
import { createServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'synod/client';

const account = process.argv[2] ?? (await serveAccount());
const synod = connect();

for (;;) {
  const lock = await synod.lock('account/lock', { ttlMs: 3_000 });
  await deposit(10, lock.token).catch((error) => console.log(`token ${lock.token}: ${error.message}`));
  await lock.release();
}

async function deposit(amount, token) {
  const balance = await call('GET', { token });
  console.log(`token ${token}: read ${balance}`);
  await sleep(1_000); // Work. If the process stalls here, its lock expires and another worker changes the balance.
  await call('PUT', { token, balance: balance + amount });
  console.log(`token ${token}: wrote ${balance + amount}`);
}

async function call(method, parameters) {
  const response = await fetch(`${account}/?${new URLSearchParams(parameters)}`, { method });
  if (!response.ok) throw new Error(await response.text());
  return response.json();
}

/** Stands for your database or storage service. A real one stores `highest` with the data, in the same transaction. */
async function serveAccount() {
  let balance = 0;
  let highest = 0;
  const server = createServer((request, response) => {
    response.setHeader('connection', 'close'); // A worker that has stalled would find its idle connection closed.
    const { searchParams } = new URL(request.url, 'http://account');
    const token = Number(searchParams.get('token'));
    // The fence. Reads raise it too, or an old holder could write between the new holder's read and its write.
    if (!(token >= highest)) return response.writeHead(409).end(`refused, the account has seen token ${highest}`);
    highest = token;
    if (request.method === 'PUT') balance = Number(searchParams.get('balance'));
    response.end(String(balance));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${server.address().port}`;
  console.log(`add a worker by running this file with the argument ${url}`);
  return url;
}
