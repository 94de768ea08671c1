/** `npm start`: installs and builds what is missing, then runs a whole cluster on this machine. */
import { prepare } from './prepare.mjs';

await prepare();
const { main } = await import('../dist/services/local/main.js');
await main(process.argv.slice(2));
