/**
 * Goal: our gRPC server keeps to HTTP/2 (RFC 9113) and to its header compression (RFC 7541), but for what it leaves out on purpose. Method:
 * h2spec tries what the standards ask of a server. It must find what shared/rpc/server/README.md says, and nothing else.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import { describeWith, run } from '../../support/examples.ts';
import { buildGo, GO, Servers, TRANSPORTS } from '../../support/interop.ts';

jest.setTimeout(900_000);

const CASES = 145;
const KNOWN = [
  // Priorities, which RFC 9113 has given up.
  'http2/5.3.1 Sends HEADERS frame that depend on itself',
  'http2/5.3.1 Sends PRIORITY frame that depend on itself',
  // Messages have lengths of their own.
  'http2/8.1.2.6 Sends a HEADERS frame with the "content-length" header field which does not equal the DATA frame payload length',
  'http2/8.1.2.6 Sends a HEADERS frame with the "content-length" header field which does not equal the sum of the multiple DATA frames payload length',
];

describeWith(GO, 'h2spec', () => {
  const servers = new Servers();
  let h2spec: string;

  beforeAll(async () => {
    await servers.start();
    h2spec = join(servers.folder, 'h2spec');
    buildGo('github.com/summerwind/h2spec/cmd/h2spec', h2spec);
  });
  afterAll(() => servers.stop());

  test.each(TRANSPORTS)('finds nothing but priorities and content-length, over %s', async (transport) => {
    const report = join(servers.folder, `${transport}.xml`);
    // Seconds to wait for an answer. Only the cases that fail wait as long.
    const patience = ['-o', '5'];
    const tls = transport === 'TLS' ? ['-t', '-k'] : [];
    const address = ['-h', '127.0.0.1', '-p', String(servers.over(transport).port)];
    await run(h2spec, [...address, ...patience, ...tls, '-j', report]);
    const cases = casesOf(readFileSync(report, 'utf8'));
    expect(cases.filter(({ fault }) => fault !== undefined).map(({ name }) => name)).toEqual(KNOWN);
    expect(cases).toHaveLength(CASES);
  });
});

/** The cases in a report of the JUnit kind. `fault`: why one failed or was skipped. */
function casesOf(report: string): { readonly name: string; readonly fault: string | undefined }[] {
  const found = report.matchAll(/<testcase package="(.*?)" classname="(.*?)".*?>\s*(?:<(failure|error|skipped)>)?/g);
  return [...found].map(([, section = '', title = '', fault]) => ({
    name: `${section} ${title.replaceAll('&#34;', '"').replaceAll('&#39;', "'")}`,
    fault,
  }));
}
