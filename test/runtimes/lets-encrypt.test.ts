// The HTTP-01 challenge of docs/guides/lets-encrypt.md, on machines that are namespaces without a route out. Pebble is the CA. lego and the
// objects that cert-manager 1.21 creates for a challenge stand in for cert-manager, which no registry of the tests has.
import assert from 'node:assert/strict';
import { globSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually, opensslCertificate } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { ensureAcme, ensureKubectl } from '../../scripts/programs.ts';
import { requireContainerd } from '../containers/container-cluster.ts';
import { startMachines } from '../containers/machines.ts';
import { stepsOf } from '../e2e/manual.ts';
import { GuideShell, IMAGE } from './guide-shell.ts';

const PAGE = 'docs/guides/lets-encrypt.md';
const HOST = 'site.example.com';
const patient = { deadlineMs: 120_000 };

const { busybox } = await requireContainerd(t);
await ensureKubectl();
await ensureAcme();
const { machines, dir } = await startMachines(t, ['server', 'ca', 'laptop']);
const server = machines.addressOf('server');
const webroot = join(dir, 'webroot');

const labels = { 'acme.cert-manager.io/http01-solver': 'true' };
const metadata = { name: 'cm-acme-http-solver', labels };
const solver = [
  {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata,
    spec: {
      containers: [
        {
          name: 'acmesolver',
          image: IMAGE,
          command: ['sh', '-c', 'trap exit TERM; httpd -f -p 8089 -h /www & wait'],
          volumeMounts: [{ name: 'www', mountPath: '/www' }],
        },
      ],
      volumes: [{ name: 'www', hostPath: { path: webroot } }],
    },
  },
  {
    apiVersion: 'v1',
    kind: 'Service',
    metadata,
    spec: { type: 'NodePort', selector: labels, ports: [{ name: 'http', port: 8089, targetPort: 8089 }] },
  },
];

async function solverIngress(path: string, pathType: string): Promise<object> {
  const [issuer] = await stepsOf(PAGE, 'Create an issuer');
  const [, ingressClassName] = /ingressClassName: (\w+)/u.exec(issuer.script) ?? assert.fail('no class');
  const annotations = { 'nginx.ingress.kubernetes.io/whitelist-source-range': '0.0.0.0/0,::/0' };
  const paths = [{ path, pathType, backend: { service: { name: metadata.name, port: { number: 8089 } } } }];
  return {
    apiVersion: 'networking.k8s.io/v1',
    kind: 'Ingress',
    metadata: { ...metadata, annotations },
    spec: { ingressClassName, rules: [{ host: HOST, http: { paths } }] },
  };
}

/** The body, followed by the status. */
async function curl(machine: string, url: string, ...flags: readonly string[]): Promise<string> {
  const target = ['--connect-to', `${HOST}::${server}:`, url];
  return await machines.within(machine, 'curl', '-sS', '--max-time', '3', '-w', '%{http_code}', ...flags, ...target);
}

/** Starts Pebble, with a DNS server that resolves every name to the server. Its root certificate is then in root.crt. */
async function startAuthority(): Promise<void> {
  const { cert, key } = opensslCertificate({ type: 'P-256', subject: '/CN=pebble', hosts: ['127.0.0.1'] });
  const addresses = { listenAddress: '127.0.0.1:14000', managementListenAddress: '127.0.0.1:15000' };
  const pebble = { ...addresses, certificate: 'pebble.crt', privateKey: 'pebble.key', httpPort: 80, tlsPort: 443 };
  for (const [name, text] of Object.entries({ crt: cert, key, json: JSON.stringify({ pebble }) }))
    writeFileSync(join(dir, `pebble.${name}`), text);
  await machines.boot('ca');
  const script = `pebble-challtestsrv -defaultIPv4 ${server} -defaultIPv6 '' -http01 '' -https01 '' -tlsalpn01 '' > dns.log 2>&1 &
    PEBBLE_VA_NOSLEEP=1 PEBBLE_WFE_NONCEREJECT=0 PEBBLE_AUTHZREUSE=0 pebble -config pebble.json -dnsserver 127.0.0.1:8053 > pebble.log 2>&1 &
    curl -sS --retry 30 --retry-delay 1 --retry-all-errors --cacert pebble.crt -o root.crt https://127.0.0.1:15000/roots/0`;
  await machines.within('ca', 'sh', '-ec', script);
}

await t.test("HTTPS from Let's Encrypt", async (t) => {
  const shell = await GuideShell.boot(machines, { dir, busybox });
  await shell.startServer();
  await startAuthority();
  const [application] = await stepsOf('docs/guides/server.md', 'Deploy an application');
  await shell.type(`${application.script}
    kubectl create secret generic users --from-literal=auth='ann:{PLAIN}secret'
    kubectl create ingress site --rule='${HOST}/*=site:80,tls=site' \
      --annotation nginx.ingress.kubernetes.io/auth-type=basic --annotation nginx.ingress.kubernetes.io/auth-secret=users \
      --annotation nginx.ingress.kubernetes.io/allowlist-source-range=${machines.addressOf('laptop')} \
      --annotation nginx.ingress.kubernetes.io/force-ssl-redirect=true`);
  const [request] = await stepsOf(PAGE, 'Request the certificate');
  await shell.type(request.script.slice(0, request.script.indexOf('kubectl wait')));
  mkdirSync(webroot);
  await shell.apply(...solver);
  await shell.type('kubectl wait --for=condition=Ready pods --all --timeout=120s');
  await eventually(async () => assert.match(await curl('laptop', `http://${HOST}/`), /308$/u), patient);

  // cert-manager before 1.18 has the second type. That round also replaces a certificate, as a renewal does.
  for (const pathType of ['Exact', 'ImplementationSpecific'])
    await t.test(`a challenge with an ${pathType} path passes a password, an allow list and a redirect`, async (t) => {
      // lego does not wait for the solver's Ingress, so the CA's connection must.
      const hold = ['OUTPUT', '-p', 'tcp', '--dport', '80', '-j', 'DROP'];
      await machines.within('ca', 'iptables', '-I', ...hold);
      const lego = `LEGO_CA_CERTIFICATES=pebble.crt lego --server https://127.0.0.1:14000/dir --accept-tos --email ann@example.com \
        --domains ${HOST} --http --http.webroot ${webroot} --path lego run`;
      const solve = async (): Promise<void> => {
        const tokens = (): string[] => globSync('.well-known/acme-challenge/*', { cwd: webroot });
        const path = `/${await eventually(() => tokens()[0] ?? false, patient)}`;
        await shell.apply(await solverIngress(path, pathType));
        const selfCheck = `kubectl exec deploy/site -- timeout 3 wget -qO- --header 'Host: ${HOST}' http://${server}${path}`;
        await eventually(async () => await shell.type(selfCheck), patient);
        t.match(await curl('laptop', `http://${HOST}${path}/../../../index.html`, '--path-as-is'), /308$/u);
        t.match(await curl('ca', `https://${HOST}/`, '--insecure'), /403$/u, 'the site stays closed');
        await machines.within('ca', 'iptables', '-D', ...hold);
      };
      await Promise.all([machines.within('ca', 'sh', '-ec', lego), solve()]);

      await shell.type(`kubectl delete ingress ${metadata.name}
        kubectl create secret tls site --cert lego/certificates/${HOST}.crt --key lego/certificates/${HOST}.key \
          --dry-run=client -o yaml | kubectl apply -f -
        openssl pkey -in lego/certificates/${HOST}.key -pubout -out site.pub`);
      const trust = ['--cacert', 'root.crt', '--pinnedpubkey', 'site.pub'];
      const page = await eventually(
        async () => await curl('laptop', `https://${HOST}/`, ...trust, '-u', 'ann:secret'),
        patient,
      );
      t.equal(page, 'Hello\n200');
      t.match(await curl('laptop', `https://${HOST}/`, ...trust), /401$/u);
    });
});
