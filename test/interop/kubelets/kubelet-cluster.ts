// One naru cluster with two container nodes: one runs our kubelet, the other Kubernetes' own.
import { execFile, spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, mkdtemp, readdir, readlink, rm, writeFile } from 'node:fs/promises';
import { request, type IncomingMessage } from 'node:http';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import type { Node } from '@naru/api';
import { removeTree, unmountTree } from '@naru/node';
import { eventually, reservePortBase } from '@naru/testkit';
import { WebSocket } from 'ws';
import { writeBusyboxImage } from '../../containers/busybox-image.ts';
import { Machines } from '../../containers/machines.ts';
import { upstreamProgram } from '../upstream-programs.ts';

const run = promisify(execFile);
const CONTROL = 'control';
/** Kubernetes' kubelet links each container's log here, whatever its configuration says. */
const LOG_LINKS = '/var/log/containers';

export const IMAGE = 'naru.test/busybox:1';
/** Runs on the control plane's machine; see private-registry.ts. */
export const REGISTRY = '198.51.100.1:5000';
export const REGISTRY_CREDENTIALS = 'me:made:up';
const ALLOWED_UNSAFE_SYSCTLS = ['kernel.msgmnb', 'net.core.*'];
/** Each is the name of a machine, of its node, and of the namespace of that node's pods. */
export const nodeNames = { ours: 'node-ours', upstream: 'node-real' } as const;
const names = Object.values(nodeNames);
/** The settings of Kubernetes' kubelet that determine its Node's allocatable resources. */
export const upstreamReservation = {
  evictionHard: { 'memory.available': '10Mi', 'nodefs.available': '0.1%' },
  systemReserved: { cpu: '10m', memory: '50M', 'ephemeral-storage': '1Gi' },
} as const;
const containerdSocketOf = (node: string): string => `/run/naru-${node}/containerd.sock`;

export class KubeletCluster implements AsyncDisposable {
  readonly #directory: string;
  readonly #machines: Machines;
  readonly #portBase: number;
  readonly #stack: AsyncDisposableStack;
  readonly #upstreamLog: string[] = [];

  private constructor(directory: string, machines: Machines, portBase: number, stack: AsyncDisposableStack) {
    this.#portBase = portBase;
    this.#directory = directory;
    this.#machines = machines;
    this.#stack = stack;
  }

  /** Creates the machines. `start` then starts the cluster on them. */
  static async create(): Promise<KubeletCluster> {
    await using stack = new AsyncDisposableStack();
    const { portBase } = stack.use(await reservePortBase());
    const directory = await mkdtemp(join(tmpdir(), 'naru-kubelet-'));
    stack.defer(async () => {
      await removeLogLinks(directory);
      await unmountTree(directory);
      await removeTree(directory);
    });
    const machines = stack.use(await Machines.start(directory, [CONTROL, ...names]));
    return new KubeletCluster(directory, machines, portBase, stack.move());
  }

  /** Resolves when both nodes are ready and have the image. */
  async start(busybox: string): Promise<void> {
    const machines = this.#machines;
    await this.#shareHostDirectory();
    const flags = ['--kv=1', '--apiservers=1', '--nodes=0', '--runtime=containerd', `--port-base=${this.#portBase}`];
    await machines.naru(
      CONTROL,
      'up',
      '--detach',
      `--listen=${machines.addressOf(CONTROL)}`,
      `--registry-mirror=${REGISTRY}=http://${REGISTRY}`,
      // Lets an infeasible resize reach the kubelets.
      '--extra-config=apiserver.disable-admission-plugins=PodResizeValidator',
      ...flags,
    );
    this.#spawn(CONTROL, 'kubectl', [
      this.#kubeconfigFlag,
      'proxy',
      '--disable-filter',
      `--unix-socket=${this.#socket}`,
    ]).stderr?.resume();
    const archive = join(this.#directory, 'busybox.tar');
    await writeBusyboxImage(archive, { name: IMAGE, busybox });
    await this.#startRegistry(archive);
    const [, , ...words] = (await machines.naru(CONTROL, 'token', 'create')).trim().split(' ');
    for (const node of names) {
      await mkdir(this.manifestDirectoryOf(node));
      const kubeletFlags = [
        `pod-manifest-path=${this.manifestDirectoryOf(node)}`,
        ...ALLOWED_UNSAFE_SYSCTLS.map((pattern) => `allowed-unsafe-sysctls=${pattern}`),
      ].map((flag) => `--extra-config=kubelet.${flag}`);
      await machines.naru(node, 'join', ...words, '--detach', `--node-name=${node}`, ...kubeletFlags);
      if (node === nodeNames.upstream) await this.#replaceKubelet(node);
      await machines.naru(node, 'load', archive);
      await this.send('POST', '/api/v1/namespaces', { metadata: { name: node } });
    }
    for (const node of names)
      await eventually(async () => {
        await this.send('GET', `/api/v1/namespaces/${node}/serviceaccounts/default`);
        const { status } = await this.get<Node>(`/api/v1/nodes/${node}`);
        return status?.conditions?.some((each) => each.type === 'Ready' && each.status === 'True') === true;
      });
  }

  /** The kubelet's --root-dir. */
  rootOf(node: string): string {
    return node === nodeNames.upstream ? join(this.#directory, 'kubelet') : join(this.#directory, node, 'node');
  }

  /** Where a node's hostPath and local volumes are. It is on a shared mount, as every directory is under systemd. */
  hostDirectoryOf(node: string): string {
    return join(this.#directory, 'hosts', node);
  }

  /** Where a node's static pods are. */
  manifestDirectoryOf(node: string): string {
    return join(this.#directory, `manifests-${node}`);
  }

  /** The errors that Kubernetes' kubelet has logged. */
  get upstreamErrors(): readonly string[] {
    return this.#upstreamLog
      .join('')
      .split('\n')
      .filter((line) => /^[EF]\d/u.test(line));
  }

  async kubectl(...args: readonly string[]): Promise<string> {
    return await this.#machines.within(CONTROL, 'kubectl', this.#kubeconfigFlag, ...args);
  }

  /** Runs a bash script on the control plane's machine, where `$KUBECTL` is kubectl for a node's namespace. */
  async shell(node: string, script: string): Promise<string> {
    const prelude = `KUBECTL="kubectl ${this.#kubeconfigFlag} --namespace=${node}"`;
    return await this.#machines.within(CONTROL, 'bash', '-c', `${prelude}\n${script}`);
  }

  /** Runs containerd's client against a node's containerd. */
  async ctr(node: string, ...args: readonly string[]): Promise<string> {
    return (await run('ctr', [`--address=${containerdSocketOf(node)}`, '--namespace=k8s.io', ...args])).stdout;
  }

  /** A request of the administrator; a PATCH is a strategic merge patch. @throws Error unless it succeeds */
  async send(method: string, path: string, body?: object): Promise<string> {
    const headers = {
      'content-type': method === 'PATCH' ? 'application/strategic-merge-patch+json' : 'application/json',
    };
    const sent = request({ socketPath: this.#socket, method, path, headers });
    sent.end(body === undefined ? undefined : JSON.stringify(body));
    const [response] = (await once(sent, 'response')) as [IncomingMessage];
    const answer = await text(response);
    if ((response.statusCode ?? 500) >= 300) throw new Error(`${method} ${path}: ${answer}`);
    return answer;
  }

  /** Opens a WebSocket as the administrator. */
  webSocket(path: string, protocols: readonly string[]): WebSocket {
    return new WebSocket(`ws://localhost${path}`, [...protocols], {
      origin: 'http://localhost',
      createConnection: () => connect(this.#socket),
    });
  }

  async get<T>(path: string): Promise<T> {
    return JSON.parse(await this.send('GET', path)) as T;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#stack.disposeAsync();
  }

  get #socket(): string {
    return join(this.#directory, 'api.sock');
  }

  get #kubeconfigFlag(): string {
    return `--kubeconfig=${join(this.#directory, CONTROL, 'admin.kubeconfig')}`;
  }

  async #startRegistry(archive: string): Promise<void> {
    const layout = join(this.#directory, 'layout');
    await mkdir(layout);
    await run('tar', ['-xf', archive, '-C', layout]);
    const script = join(import.meta.dirname, 'private-registry.ts');
    this.#spawn(CONTROL, process.execPath, [script, REGISTRY, layout, REGISTRY_CREDENTIALS]).stderr?.pipe(
      process.stderr,
    );
  }

  async #shareHostDirectory(): Promise<void> {
    const hosts = join(this.#directory, 'hosts');
    for (const node of names) await mkdir(this.hostDirectoryOf(node), { recursive: true });
    await run('mount', ['--bind', hosts, hosts]);
    for (const change of ['--make-private', '--make-shared']) await run('mount', [change, hosts]);
  }

  /** The node's containerd and kube-proxy stay. Kubernetes' kubelet bootstraps with the token that the machine joined with. */
  async #replaceKubelet(node: string): Promise<void> {
    const data = join(this.#directory, node);
    const root = this.rootOf(node);
    await this.#machines.naru(node, 'kill', 'kubelet');
    await rm(join(data, 'kubelet.kubeconfig'));
    await this.kubectl('delete', 'node', node);
    const config = {
      apiVersion: 'kubelet.config.k8s.io/v1beta1',
      kind: 'KubeletConfiguration',
      authentication: { webhook: { enabled: true }, x509: { clientCAFile: join(data, 'pki', 'ca.crt') } },
      authorization: { mode: 'Webhook' },
      serverTLSBootstrap: true,
      containerRuntimeEndpoint: `unix://${containerdSocketOf(node)}`,
      cgroupDriver: 'cgroupfs',
      failCgroupV1: false,
      // The machine's cgroups are not the test's, nor is its swap.
      cgroupsPerQOS: false,
      enforceNodeAllocatable: [],
      failSwapOn: false,
      oomScoreAdj: 0,
      ...upstreamReservation,
      clusterDNS: ['10.96.0.10'],
      staticPodPath: this.manifestDirectoryOf(node),
      allowedUnsafeSysctls: ALLOWED_UNSAFE_SYSCTLS,
      clusterDomain: 'cluster.local',
      podLogsDir: join(this.#directory, 'logs'),
      volumePluginDir: join(root, 'volume-plugins'),
      // With the default, a mount fails if the watch of its object takes more than a second to sync.
      configMapAndSecretChangeDetectionStrategy: 'Get',
      // A pod that synced just before the kubelet saw its ConfigMap change would wait a minute.
      syncFrequency: '15s',
      volumeStatsAggPeriod: '5s',
    };
    await writeFile(join(this.#directory, 'kubelet.json'), JSON.stringify(config));
    const flags = {
      config: join(this.#directory, 'kubelet.json'),
      'bootstrap-kubeconfig': join(data, 'bootstrap.kubeconfig'),
      kubeconfig: join(root, 'kubeconfig'),
      'cert-dir': join(root, 'pki'),
      'root-dir': root,
      // The machines share their cgroups, so its cAdvisor can measure the same containers as our kubelet.
      containerd: containerdSocketOf(nodeNames.ours),
      'hostname-override': node,
      'node-ip': this.#machines.addressOf(node),
    };
    const args = Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
    const { stderr } = this.#spawn(node, upstreamProgram('kubelet'), args);
    stderr?.setEncoding('utf8').on('data', (chunk: string) => this.#upstreamLog.push(chunk));
  }

  #spawn(machine: string, program: string, args: readonly string[]): ChildProcess {
    const network = `--net=/run/netns/${this.#machines.namespaceOf(machine)}`;
    const child = spawn('nsenter', [network, program, ...args], { stdio: ['ignore', 'ignore', 'pipe'] });
    const exited = once(child, 'exit');
    this.#stack.defer(async () => {
      child.kill('SIGKILL');
      await exited;
    });
    return child;
  }
}

async function removeLogLinks(directory: string): Promise<void> {
  for (const name of await readdir(LOG_LINKS).catch(() => [])) {
    const link = join(LOG_LINKS, name);
    if ((await readlink(link).catch(() => '')).startsWith(`${directory}/`)) await rm(link, { force: true });
  }
}
