/** `node scripts/run.mjs FILE [ARGUMENTS]`: installs and builds what is missing, then becomes `node FILE [ARGUMENTS]`. */
import { prepare } from './prepare.mjs';

await prepare();
process.execve(process.execPath, [process.execPath, ...process.argv.slice(2)]);
