/**
 * A client for S3 that is configured as the AWS CLI is. The SDK finds the endpoint, the credentials and the rules for retries. This file
 * adds what only the CLI reads: AWS_DEFAULT_REGION, the CA bundle, the addressing style and proxies.
 */
import { X509Certificate } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { Agent as HttpAgent } from 'node:http';
import { Agent as HttpsAgent } from 'node:https';
import * as s3 from '@aws-sdk/client-s3';
import { getProfileName, parseKnownFiles } from '@smithy/core/config';
import { messageOf, SynodError } from '#shared/base/errors.ts';

/** Timeouts in milliseconds. Without them, the SDK would wait for ever for an unresponsive server. */
const TIMEOUTS = { connectionTimeout: 10_000, socketTimeout: 60_000 };

type Profile = Readonly<Record<string, string | undefined>>;

/**
 * Creates the client without sending any request. Rejects with INVALID_ARGUMENT if a setting makes every request
 * impossible.
 */
export function createClient(): Promise<s3.S3Client> {
  return configure().catch((error: unknown) => {
    throw new SynodError('INVALID_ARGUMENT', `the settings for S3 are wrong: ${messageOf(error)}`, 'none', error);
  });
}

async function configure(): Promise<s3.S3Client> {
  const { env } = process;
  const profile = await readProfile();
  const style = firstSet(env['AWS_S3_ADDRESSING_STYLE'], profile['s3.addressing_style']) ?? 'auto';
  if (!['auto', 'path', 'virtual'].includes(style))
    throw new Error(`AWS_S3_ADDRESSING_STYLE (s3.addressing_style) must be auto, path or virtual, not "${style}"`);
  const bundle = firstSet(env['AWS_CA_BUNDLE'], profile['ca_bundle']);
  const ca = bundle === undefined ? undefined : await readBundle(bundle);
  const connections = { keepAlive: true, proxyEnv: env };
  const region = firstSet(env['AWS_REGION'], env['AWS_DEFAULT_REGION'], profile['region']) ?? 'us-east-1';
  const endpoint = await findEndpoint(region);
  return new s3.S3Client({
    region,
    followRegionRedirects: true,
    // As in the AWS CLI, `auto` means path-style URLs at a custom endpoint, which seldom has a DNS name for each
    // bucket.
    forcePathStyle: style === 'auto' ? endpoint !== undefined : style === 'path',
    // Many servers reject the SDK's CRC headers. Uploads carry Content-MD5 instead, and the files have checksums of their own.
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
    requestHandler: {
      ...TIMEOUTS,
      // Pass real agents. Given only options, the SDK would send large uploads through a new agent without the CA
      // bundle or the proxy.
      httpAgent: new HttpAgent(connections),
      httpsAgent: new HttpsAgent({ ...connections, ca }),
    },
  });
}

/**
 * Returns the custom endpoint, if one is set, and validates it and the region. The SDK would do so only at the first
 * request, where the error looks like an outage.
 */
async function findEndpoint(region: string): Promise<string | undefined> {
  const { config } = new s3.S3Client({ region });
  await config.region();
  const endpoint = await config.serviceConfiguredEndpoint?.();
  if (endpoint !== undefined && !(/^https?:\/\//i.test(endpoint) && URL.canParse(endpoint)))
    throw new Error(`AWS_ENDPOINT_URL (endpoint_url) must be a URL with https:// or http://, not "${endpoint}"`);
  return endpoint;
}

/**
 * Reads the AWS profile, and throws if it or its `services` section is missing. The SDK would ignore that, and send the
 * backup to Amazon instead of the intended server.
 */
async function readProfile(): Promise<Profile> {
  const sections = await parseKnownFiles({});
  const name = getProfileName({});
  const profile = sections[name];
  if (profile === undefined && name !== 'default')
    throw new Error(`AWS_PROFILE names the profile "${name}", which neither the config nor the credentials file has`);
  const services = profile?.['services'];
  if (services !== undefined && sections[`services.${services}`] === undefined)
    throw new Error(`the profile "${name}" names the section [services ${services}], which the config file lacks`);
  return profile ?? {};
}

async function readBundle(file: string): Promise<string> {
  try {
    const text = await readFile(file, 'utf8');
    // Parse the file to validate it. Node would silently accept one without any certificate, and then trust no server.
    new X509Certificate(text);
    return text;
  } catch (error) {
    throw new Error(
      `AWS_CA_BUNDLE (ca_bundle) must name a file with certificates in PEM. ${file}: ${messageOf(error)}`,
      {
        cause: error,
      },
    );
  }
}

/** Returns the first non-empty value. Compose and Kubernetes often pass an unset variable as an empty string. */
function firstSet(...values: (string | undefined)[]): string | undefined {
  return values.find(Boolean);
}
