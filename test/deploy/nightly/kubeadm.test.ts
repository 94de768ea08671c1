/**
 * Goal: the steps of docs/use/kubernetes.md work as written on machines whose etcd has port 2379. Method: its blocks of shell run beside
 * a real etcd, with certificates that are laid out and protected as kubeadm's are. test/etcd/suites moves a real API server.
 */
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { eventually, ROOT, scratch } from '../../support/cluster.ts';
import { buildServer, etcdTools } from '../../support/etcd.ts';
import { describeWith } from '../../support/examples.ts';
import { parsePage } from '../../support/markdown.ts';
import { textOf } from '../../support/source.ts';
import { machineMissing } from '../machine.ts';
import { HOSTS, SystemdMachines } from '../systemd-machines.ts';

const PKI = '/etc/kubernetes/pki/etcd';
/** The three machines share their files here, so one certificate names them all. */
const MAKE_CERTIFICATES = `
mkdir -p ${PKI}; cd ${PKI}
new='openssl req -x509 -newkey rsa:2048 -noenc'
$new -subj /CN=etcd-ca -out ca.crt -keyout ca.key -addext basicConstraints=critical,CA:TRUE
leaf="$new -CA ca.crt -CAkey ca.key -addext basicConstraints=CA:FALSE"
$leaf -subj /CN=node -out server.crt -keyout server.key -addext extendedKeyUsage=serverAuth,clientAuth \\
  -addext subjectAltName=${['127.0.0.1', ...HOSTS].map((host) => `IP:${host}`).join()}
$leaf -subj /CN=kube-apiserver-etcd-client -out ../apiserver-etcd-client.crt -keyout ../apiserver-etcd-client.key \\
  -addext extendedKeyUsage=clientAuth`;
const ETCD_FLAGS = [
  `--listen-client-urls=${['127.0.0.1', ...HOSTS].map((host) => `https://${host}:2379`).join()}`,
  `--advertise-client-urls=https://${HOSTS[0]}:2379 --data-dir=/var/lib/etcd --listen-metrics-urls=http://127.0.0.1:2381`,
  `--cert-file=${PKI}/server.crt --key-file=${PKI}/server.key --trusted-ca-file=${PKI}/ca.crt --client-cert-auth`,
].join(' ');

describeWith({ missing: machineMissing ?? etcdTools().missing }, 'the move of a kubeadm cluster', () => {
  const folder = scratch();
  let machines: SystemdMachines;

  /** Calls a store with the files of the API server. */
  const kv = (endpoint: string, words: string): Promise<string> =>
    machines.sh(
      `cd ${PKI}/..; synodctl kv ${words} --endpoint ${endpoint} --timeout 120 ` +
        '--tls-ca etcd/ca.crt --tls-cert apiserver-etcd-client.crt --tls-key apiserver-etcd-client.key',
    );

  beforeAll(async () => {
    machines = await SystemdMachines.start();
  });
  afterAll(async () => {
    await (machines as SystemdMachines | undefined)?.stop();
    folder.remove();
  });

  test("ends with etcd's keys and revisions at the addresses that the API server is given", async () => {
    const blocks = parsePage(textOf(ROOT, 'docs/use/kubernetes.md')).blocks.map(({ lines }) => lines.join('\n'));
    const [deploy, copy, restart, certify, follow, flag] = blocks as [string, string, string, string, string, string];
    const old = `${HOSTS[0]}:2379`;
    await machines.sh(MAKE_CERTIFICATES);
    const etcd = machines.begin(`exec ${buildServer(folder.path, join(ROOT, 'test/etcd/go'))} ${ETCD_FLAGS}`);
    await eventually('etcd answers', () => kv(old, 'put /registry/before 1').catch(() => undefined), undefined, 500);

    await machines.sh(deploy);
    // This fails if the learners could not listen. up.sh --restart would wait for them for ever.
    await machines.sh('. prod/connect.sh; synodctl kv get /registry/ --prefix --timeout 120');
    await machines.sh([copy, restart].join('\n'));
    const mirror = machines.begin(`${certify}\n${follow} >/var/log/mirror 2>&1`);
    const log = (): Promise<string> => machines.sh('cat /var/log/mirror || true');
    const isFollowing = async (): Promise<boolean> =>
      mirror.child.exitCode !== null || (await log()).includes('up to date');
    await eventually('the mirror is up to date', isFollowing, undefined, 500);
    await kv(old, 'put /registry/followed 2');
    await machines.sh('touch ~/synod.switch');
    const { code, err } = await mirror.ended;
    if (code !== 0) throw new Error(`the mirror ended with ${String(code)}: ${err}${await log()}`);

    const stored = await kv(old, 'get /registry/ --prefix --json');
    expect(stored).toContain('followed');
    etcd.child.kill('SIGKILL');
    await etcd.ended;
    const servers = flag.replace('--etcd-servers=', '').replaceAll('https://', '').split(',');
    expect(servers).toHaveLength(3);
    for (const server of servers) expect(await kv(server, 'get /registry/ --prefix --json')).toBe(stored);
    await kv(servers[2]!, 'put /registry/after 3');
  });
});
