import { writeFile } from 'node:fs/promises';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { endpointSlices, ingressClasses, ingresses, services } from '@naru/api';
import { RestClient } from '@naru/client';
import type { NativeProxyName } from '@naru/node';
import { eventually, FakeApiServer, freePort, runProgram, selfSignedCertificate } from '@naru/testkit';
import { request } from 'undici';
import { newIngressClass } from '../../packages/ingress/src/plan/ingress/ingress-class.ts';
import { ensureHaproxy, ensureNginx } from '../../scripts/programs.ts';
import { endProgram, startProgram } from '../program.ts';

export interface RunningProxy {
  readonly url: string;
  /** Serves HTTP/2. */
  readonly httpsUrl: string;
  readonly pid: number;
}

type Command = readonly [string, ...string[]];

export const HOST = 'web.example';
export const programOf = async (name: NativeProxyName): Promise<string> =>
  await (name === 'nginx' ? ensureNginx() : ensureHaproxy());

const allCpus = `0-${availableParallelism() - 1}`;
const otherCpus = allCpus.replace('0', '1');

/** The proxies run on CPU 0. This moves the benchmark, and so wrk, to the other CPUs until the stack ends. */
export async function leaveProxyCpu(stack: AsyncDisposableStack): Promise<void> {
  const move = async (cpus: string): Promise<void> => {
    await runProgram('taskset', ['-apc', cpus, String(process.pid)]);
  };
  await move(otherCpus);
  stack.defer(async () => await move(allCpus));
}

/** Starts a program that ends with the stack, and waits until it answers. */
async function start(
  stack: AsyncDisposableStack,
  command: Command,
  port: number,
  httpsPort = 0,
): Promise<RunningProxy> {
  // Linux shares the CPU between sessions, and naru's proxy has its own.
  const program = startProgram(['setsid', 'setpriv', '--pdeathsig=KILL', 'taskset', '-c', '0', ...command]);
  stack.defer(async () => await endProgram(program, 'SIGKILL'));
  const url = `http://127.0.0.1:${port}/`;
  await eventually(async () => {
    if (program.child.exitCode !== null) throw new Error(`${command[0]} exited: ${program.output()}`);
    const { statusCode, body } = await request(url, { headers: { host: HOST } });
    await body.dump();
    if (statusCode !== 200) throw new Error(`${command[0]} responded with status ${statusCode}`);
  });
  return { url, httpsUrl: `https://127.0.0.1:${httpsPort}/`, pid: program.child.pid ?? 0 };
}

async function startNginx(stack: AsyncDisposableStack, dir: string, port: number, http: string, httpsPort = 0) {
  const config = join(dir, `nginx-${port}.conf`);
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi']
    .map((name) => `${name}_temp_path ${dir}/${name};`)
    .join(' ');
  await writeFile(
    config,
    `daemon off; master_process off; pid ${dir}/nginx-${port}.pid; events { worker_connections 1024; }
http { access_log off; ${temporary} keepalive_requests 1000000000; ${http} }`,
  );
  return await start(stack, [await ensureNginx(), '-p', dir, '-e', 'stderr', '-c', config], port, httpsPort);
}

/** A backend that answers 1 KiB. @returns its port */
export async function startBackend(stack: AsyncDisposableStack, dir: string): Promise<number> {
  const port = await freePort();
  const { pid } = await startNginx(
    stack,
    dir,
    port,
    `server { listen 127.0.0.1:${port}; location / { return 200 ${'x'.repeat(1024)}; } }`,
  );
  await runProgram('taskset', ['-pc', otherCpus, String(pid)]);
  return port;
}

/** The headers that naru sends to a backend besides X-Forwarded-For, with their values in nginx and in HAProxy. */
const furtherHeaders = [
  ['x-real-ip', '$remote_addr', '%ci'],
  ['x-forwarded-host', '$http_host', '%[req.hdr(host)]'],
  ['x-forwarded-port', '$server_port', '%fp'],
  ['x-forwarded-proto', '$scheme', 'http'],
  ['x-forwarded-scheme', '$scheme', 'http'],
  ['x-scheme', '$scheme', 'http'],
] as const;

/**
 * A proxy that is configured by hand, for one host. Like naru's, it sends all forwarding headers. Like ingress-nginx, nginx buffers
 * requests and streams responses. A minimal one sends only X-Forwarded-For, and nginx then buffers responses too.
 */
export async function startByHand(
  stack: AsyncDisposableStack,
  name: NativeProxyName,
  { dir, backend, isMinimal }: { readonly dir: string; readonly backend: number; readonly isMinimal: boolean },
): Promise<RunningProxy> {
  const [port, httpsPort] = [await freePort(), await freePort()];
  const pem = join(dir, `${httpsPort}.pem`);
  const { cert, key } = await selfSignedCertificate(HOST, [HOST]);
  await writeFile(pem, key + cert);
  const headers = isMinimal ? [] : furtherHeaders;
  if (name === 'nginx')
    return await startNginx(
      stack,
      dir,
      port,
      `upstream web { server 127.0.0.1:${backend}; keepalive 64; keepalive_requests 1000000000; }
server { listen 127.0.0.1:${port}; listen 127.0.0.1:${httpsPort} ssl http2; ssl_certificate ${pem}; ssl_certificate_key ${pem};
ssl_protocols TLSv1.3; server_name ${HOST}; location / {
  proxy_pass http://web; ${isMinimal ? '' : 'proxy_buffering off;'} proxy_http_version 1.1; proxy_set_header connection ''; proxy_set_header host $host;
  proxy_set_header x-forwarded-for $remote_addr; ${headers.map(([header, value]) => `proxy_set_header ${header} ${value};`).join(' ')} } }`,
      httpsPort,
    );
  const config = join(dir, `haproxy-${port}.cfg`);
  await writeFile(
    config,
    `global
  nbthread 1
defaults
  mode http
  option forwardfor
  http-reuse always
  timeout connect 5s
  timeout client 60s
  timeout server 60s
frontend web
  bind 127.0.0.1:${port}
  bind 127.0.0.1:${httpsPort} ssl crt ${pem} alpn h2
${headers.map(([header, , value]) => `  http-request set-header ${header} ${value}`).join('\n')}
  use_backend web if { hdr(host) -i ${HOST} }
backend web
  server pod 127.0.0.1:${backend}
`,
  );
  return await start(stack, [await ensureHaproxy(), '-f', config], port, httpsPort);
}

/** @param command the ingress, with the flags that choose its API server and its proxy */
export async function startIngress(stack: AsyncDisposableStack, command: Command): Promise<RunningProxy> {
  const [port, httpsPort] = [await freePort(), await freePort()];
  const flags = [
    `--http-bind-address=127.0.0.1:${port}`,
    `--https-bind-address=127.0.0.1:${httpsPort}`,
    '--healthz-bind-address=',
  ];
  return await start(stack, [...command, ...flags], port, httpsPort);
}

/** An API server in memory with Ingresses for the backend, each with its own host and Service. The first is named `web`. */
export async function startApi(stack: AsyncDisposableStack, backend: number, count: number) {
  const server = await stack.use(new FakeApiServer()).start();
  const client = stack.use(new RestClient({ server }));
  await client.create(ingressClasses, newIngressClass('naru'));
  for (let i = 0; i < count; i++) {
    const name = i === 0 ? 'web' : `web-${i}`;
    const metadata = { name, namespace: 'default' };
    await client.create(services, { apiVersion: 'v1', kind: 'Service', metadata, spec: { ports: [{ port: 80 }] } });
    await client.create(endpointSlices, {
      apiVersion: 'discovery.k8s.io/v1',
      kind: 'EndpointSlice',
      metadata: { ...metadata, labels: { 'kubernetes.io/service-name': name } },
      addressType: 'IPv4',
      ports: [{ port: backend }],
      endpoints: [{ addresses: ['127.0.0.1'] }],
    });
    const path = { path: '/', pathType: 'Prefix', backend: { service: { name, port: { number: 80 } } } };
    await client.create(ingresses, {
      apiVersion: 'networking.k8s.io/v1',
      kind: 'Ingress',
      metadata,
      spec: { ingressClassName: 'naru', rules: [{ host: `${name}.example`, http: { paths: [path] } }] },
    });
  }
  return { server, client };
}
