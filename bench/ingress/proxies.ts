import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { endpointSlices, ingresses, services } from '@naru/api';
import { RestClient } from '@naru/client';
import { eventually, FakeApiServer, freePorts } from '@naru/testkit';
import { request } from 'undici';
import { componentCommand } from '../../packages/naru/src/process/component-command.ts';
import { ensureHaproxy, ensureNginx } from '../../scripts/programs.ts';
import { commandAtCommit } from '../earlier-commit.ts';
import { endProgram, startProgram } from '../program.ts';

export interface RunningProxy {
  readonly url: string;
  readonly pid: number;
}

const BODY = 'x'.repeat(1024);

/** Starts a program that ends with the stack, and waits until it answers. */
async function start(
  stack: AsyncDisposableStack,
  command: readonly [string, ...string[]],
  port: number,
): Promise<RunningProxy> {
  const program = startProgram(command);
  stack.defer(async () => await endProgram(program, 'SIGKILL'));
  const url = `http://127.0.0.1:${port}/`;
  await eventually(async () => {
    if (program.child.exitCode !== null) throw new Error(`${command[0]} exited: ${program.output()}`);
    const { statusCode, body } = await request(url, { headers: { host: 'web.example' } });
    await body.dump();
    if (statusCode !== 200) throw new Error(`${command[0]} responded with status ${statusCode}`);
  });
  return { url, pid: program.child.pid ?? 0 };
}

async function startNginx(stack: AsyncDisposableStack, dir: string, port: number, http: string) {
  const config = join(dir, `nginx-${port}.conf`);
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi']
    .map((name) => `${name}_temp_path ${dir}/${name};`)
    .join(' ');
  await writeFile(
    config,
    `daemon off; master_process off; pid ${dir}/nginx-${port}.pid; events { worker_connections 1024; }
http { access_log off; ${temporary} keepalive_requests 1000000000; ${http} }`,
  );
  return await start(stack, [await ensureNginx(), '-p', dir, '-e', 'stderr', '-c', config], port);
}

/** naru's ingress, nginx and haproxy, one process each, before one backend that answers 1 KiB. They end with the stack. */
export async function startProxies(
  stack: AsyncDisposableStack,
  dir: string,
  commit: string | undefined,
): Promise<Readonly<Record<'naru' | 'nginx' | 'haproxy', RunningProxy> & { earlier: RunningProxy | undefined }>> {
  const [backend = 0, naruPort = 0, nginxPort = 0, haproxyPort = 0, earlierPort = 0] = await freePorts(5);
  await startNginx(stack, dir, backend, `server { listen 127.0.0.1:${backend}; location / { return 200 ${BODY}; } }`);
  const nginx = await startNginx(
    stack,
    dir,
    nginxPort,
    `upstream web { server 127.0.0.1:${backend}; keepalive 64; keepalive_requests 1000000000; }
server { listen 127.0.0.1:${nginxPort}; server_name web.example; location / {
  proxy_pass http://web; proxy_http_version 1.1; proxy_set_header connection ''; proxy_set_header host $host;
  proxy_set_header x-forwarded-for $remote_addr; } }`,
  );
  const config = join(dir, 'haproxy.cfg');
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
  bind 127.0.0.1:${haproxyPort}
  use_backend web if { hdr(host) -i web.example }
backend web
  server pod 127.0.0.1:${backend}
`,
  );
  const haproxy = await start(stack, [await ensureHaproxy(), '-f', config], haproxyPort);
  const kubernetes = await startApi(stack, backend);
  const startIngress = async (command: readonly [string, ...string[]], port: number): Promise<RunningProxy> =>
    await start(
      stack,
      [
        ...command,
        `--master=${kubernetes}`,
        `--http-bind-address=127.0.0.1:${port}`,
        '--https-bind-address=',
        '--publish-status-address=127.0.0.1',
        '--healthz-bind-address=',
        '--access-log=false',
      ],
      port,
    );
  const naru = await startIngress((await componentCommand(console.error))('ingress'), naruPort);
  const earlier =
    commit === undefined ? undefined : await startIngress(await commandAtCommit(commit, 'ingress'), earlierPort);
  return { naru, nginx, haproxy, earlier };
}

/** An API server in memory with an Ingress for the backend. */
async function startApi(stack: AsyncDisposableStack, backend: number): Promise<string> {
  const api = stack.use(new FakeApiServer());
  const server = await api.start();
  await using client = new RestClient({ server });
  const metadata = { name: 'web', namespace: 'default' };
  await client.create(services, { apiVersion: 'v1', kind: 'Service', metadata, spec: { ports: [{ port: 80 }] } });
  await client.create(endpointSlices, {
    apiVersion: 'discovery.k8s.io/v1',
    kind: 'EndpointSlice',
    metadata: { ...metadata, labels: { 'kubernetes.io/service-name': 'web' } },
    addressType: 'IPv4',
    ports: [{ port: backend }],
    endpoints: [{ addresses: ['127.0.0.1'] }],
  });
  const path = { path: '/', pathType: 'Prefix', backend: { service: { name: 'web', port: { number: 80 } } } };
  await client.create(ingresses, {
    apiVersion: 'networking.k8s.io/v1',
    kind: 'Ingress',
    metadata,
    spec: { ingressClassName: 'naru', rules: [{ host: 'web.example', http: { paths: [path] } }] },
  });
  return server;
}
