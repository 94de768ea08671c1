/** `synod/client` as bundlers get it, by the condition `module` in package.json. The order of these lines matters. */
import { takeBackRequire } from './lent-require.ts';

export * from './index.ts';

takeBackRequire();
