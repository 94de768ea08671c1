/** One copy of the bank's program: `node main.ts PORT`. Run as many as you like. */
import { connect } from 'synod/client';
import { createFront } from './front.ts';
import { payInterest } from './interest.ts';
import { project } from './projection.ts';

const port = Number(process.argv[2] ?? 8080);
const stop = new AbortController();
process.once('SIGINT', () => stop.abort());

await using synod = connect({ timeoutMs: 30_000 });
await using _front = createFront(synod).listen(port, '127.0.0.1');
await Promise.all([project(synod, stop.signal), payInterest(synod, `bank-${port}`, 60_000, stop.signal)]);
