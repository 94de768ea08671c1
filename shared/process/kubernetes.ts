/** A minimal client for the API server of the Kubernetes cluster that this pod runs in. */
import { readFile } from 'node:fs/promises';
import type { IncomingMessage } from 'node:http';
import { request } from 'node:https';
import { text } from 'node:stream/consumers';
import * as z from 'zod';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';

/** The directory with the pod's token, its namespace and the API server's CA certificate. */
const ACCOUNT = '/var/run/secrets/kubernetes.io/serviceaccount';
/** Maximum number of characters of a non-JSON response that are quoted in an error. */
const QUOTED_MAX = 200;
/** A placeholder in request paths, which is replaced by this pod's namespace. */
export const OWN = '{namespace}';
export const CORE = `/api/v1/namespaces/${OWN}`;

export interface Answer {
  readonly status: number | undefined;
  readonly body: unknown;
}

/** Sends one request to the API server. PATCH performs a server-side apply. */
export type Api = (method: 'GET' | 'DELETE' | 'PUT' | 'PATCH', path: string, body?: object) => Promise<Answer>;

export async function find<T>(api: Api, path: string, schema: z.ZodType<T>): Promise<T | undefined> {
  const answer = await api('GET', path);
  return isNotFound(answer) ? undefined : schema.parse(bodyOf(answer));
}

/**
 * Whether the API server itself reports NotFound. The status code is not enough, because a proxy in front of it may
 * also return 404.
 */
export function isNotFound({ status, body }: Answer): boolean {
  return status === 404 && z.object({ reason: z.literal('NotFound') }).safeParse(body).success;
}

export function bodyOf({ status, body }: Answer): unknown {
  if (status === 200 || status === 201 || status === 202) return body;
  const why = z.object({ message: z.string() }).safeParse(body).data?.message ?? '';
  throw new Error(`the API server answers ${String(status)}: ${why}`);
}

export async function readAccountFile(file: 'token' | 'namespace' | 'ca.crt'): Promise<string> {
  return (await readFile(`${ACCOUNT}/${file}`, 'utf8')).trim();
}

export function createApi(env: Readonly<Record<string, string | undefined>>): Api {
  return async (method, path, body) => {
    // Read the files for every request, because the kubelet rotates the token.
    const [token, namespace, ca] = await Promise.all([
      readAccountFile('token'),
      readAccountFile('namespace'),
      readAccountFile('ca.crt'),
    ]);
    const sent = body === undefined ? '' : JSON.stringify(body);
    const options = {
      host: env['KUBERNETES_SERVICE_HOST'],
      port: env['KUBERNETES_SERVICE_PORT'],
      method,
      path: path.replace(OWN, namespace),
      headers: {
        authorization: `Bearer ${token}`,
        accept: 'application/json',
        'content-type': method === 'PATCH' ? 'application/apply-patch+yaml' : 'application/json',
        // Without a content length, Node does not frame the body of a DELETE, and its preconditions would be lost.
        'content-length': Buffer.byteLength(sent),
      },
      ca,
      // Trust the cluster's CA even if it is an intermediate whose root is not in the file, as Go's clients do.
      allowPartialTrustChain: true,
      signal: AbortSignal.timeout(DEFAULT_TIMING.callMs),
    };
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      request(options, resolve).on('error', reject).end(sent);
    });
    return parseAnswer(response.statusCode, await text(response));
  };
}

/**
 * Parses a JSON response. Throws for plain text or HTML, which an overloaded API server or a load balancer may return.
 */
function parseAnswer(status: number | undefined, body: string): Answer {
  try {
    return { status, body: JSON.parse(body) };
  } catch {
    const start = body.replace(/\s+/g, ' ').trim().slice(0, QUOTED_MAX);
    throw new Error(`the API server answers ${String(status)}: ${start || 'no text'}`);
  }
}
