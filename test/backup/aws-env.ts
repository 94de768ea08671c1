/** The environment of tests that call S3. */
import { devNull } from 'node:os';

/**
 * Replaces all of this process's settings for AWS and for proxies, and returns the new ones. With them, the SDK calls `endpoint` alone,
 * whatever credentials the machine has.
 */
export function useOnly(endpoint: string): Record<string, string> {
  const env = {
    AWS_ENDPOINT_URL_S3: endpoint,
    AWS_REGION: 'us-east-1',
    AWS_ACCESS_KEY_ID: 'synod',
    AWS_SECRET_ACCESS_KEY: 'secret-of-the-test',
    AWS_EC2_METADATA_DISABLED: 'true',
    AWS_CONFIG_FILE: devNull,
    AWS_SHARED_CREDENTIALS_FILE: devNull,
  };
  for (const name of Object.keys(process.env))
    if (/^AWS_|_proxy$/i.test(name)) Reflect.deleteProperty(process.env, name);
  Object.assign(process.env, env);
  return env;
}
