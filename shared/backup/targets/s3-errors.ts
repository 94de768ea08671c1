/** Classifies S3 errors as transient or permanent, and names the setting to check. */
import * as s3 from '@aws-sdk/client-s3';
import { messageOf, SynodError } from '#shared/base/errors.ts';

/** Each pattern is matched against the name, the code and the message of an error. The first match counts. */
const WRONG_SETTINGS: readonly (readonly [pattern: RegExp, advice: string])[] = [
  // A wrong addressing style. Each provider reports it with a different error code.
  [/virtual.?host|path.?style|InvalidPathAccess|SecondLevelDomain/i, 'Set AWS_S3_ADDRESSING_STYLE=virtual'],
  [
    /^(CredentialsProviderError|InvalidAccessKeyId|SignatureDoesNotMatch) /,
    'Check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or the profile or role that gives the credentials',
  ],
  [/^AccessDenied /, 'The credentials need the rights to list the bucket, and to get, put and delete its objects'],
  [/^AuthorizationHeaderMalformed /, 'Check AWS_REGION'],
  [/ (\w*SELF_SIGNED_CERT|UNABLE_TO_(GET_ISSUER|VERIFY_LEAF))/, "Set AWS_CA_BUNDLE to a file with the server's CA"],
  [/ERR_TLS_CERT_ALTNAME_INVALID|wrong version number|^EndpointError /, 'Check AWS_ENDPOINT_URL'],
];

/**
 * Returns an error handler that throws UNAVAILABLE for transient errors, and FAILED_PRECONDITION for those that an
 * operator must fix.
 */
export function failing(what: string): (error: unknown) => never {
  return (error) => {
    // Connecting to a host with several addresses fails with an AggregateError that has no message, so use its first
    // error.
    const cause: unknown = error instanceof AggregateError ? error.errors[0] : error;
    const { name = '', code = '', $metadata } = cause as Partial<s3.S3ServiceException & { code: string }>;
    const message = messageOf(cause).trim().replace(/\.$/, '');
    const [, advice] = WRONG_SETTINGS.find(([pattern]) => pattern.test(`${name} ${code} ${message}`)) ?? [];
    const status = $metadata?.httpStatusCode ?? 0;
    const isRefused = status >= 300 && status < 500 && ![408, 409, 429].includes(status);
    // Missing credentials count as transient, because an IAM role's may be briefly unavailable, as when a machine
    // boots.
    const isRetryable = isRefused
      ? ['RequestTimeout', 'NoSuchUpload', 'ExpiredToken'].includes(name)
      : advice === undefined || name === 'CredentialsProviderError';
    const kind = error instanceof s3.S3ServiceException ? ` (${name})` : '';
    const text = `cannot ${what}: ${message}${kind}${advice === undefined ? '' : `. ${advice}`}`;
    throw new SynodError(isRetryable ? 'UNAVAILABLE' : 'FAILED_PRECONDITION', text, 'none', error);
  };
}
