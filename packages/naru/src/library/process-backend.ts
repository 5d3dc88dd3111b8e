/** The cluster of `{ processes: true }`: `naru up` with hollow nodes, which the guard process runs and cleans up. */
import assert from 'node:assert';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { isFakeNode, isNotFound, NODE_DOWN_ANNOTATION, nodes, serviceAccounts } from '@naru/api';
import { loadKubeconfig, RestClient, unlessGone, type RestClientOptions } from '@naru/client';
import { resolves } from '@naru/component';
import { encodeYaml } from '@naru/component/configuration';
import { until } from '@naru/component/poll';
import { runsController, shapeOf } from '@naru/embedded';
import { kubeconfigOf } from '@naru/embedded/kubeconfig';
import { endGuarded, spawnGuarded } from '@naru/node';
import { ClusterError } from '@naru/testing';
import type { Backend, ProcessControl, WorkerOptions } from '@naru/testing/worker';
import { CertificateAuthority } from '../pki/certificate-authority.ts';
import { ControlClient } from '../supervisor/control/control-client.ts';
import type { GuardMessage } from './guard.ts';

const POLL_MS = 50;
/** The default of `naru up --timeout`. */
const READY_TIMEOUT_MS = 120_000;

interface Guard extends AsyncDisposable {
  readonly dataDir: Promise<string>;
  /** Aborts with a ClusterError when the guard has exited. */
  readonly exited: AbortSignal;
  readonly failed: Promise<unknown>;
}

function startGuard(options: WorkerOptions): Guard {
  const program = fileURLToPath(import.meta.resolve('#naru/src/library/guard.ts'));
  const child = spawnGuarded([process.execPath, program, JSON.stringify(options)], {
    ending: 'terminate',
    stderr: 'inherit',
  });
  assert(child.stdout !== null);
  child.once('exit', () => endGuarded(child));
  const dataDir = Promise.withResolvers<string>();
  const exited = new AbortController();
  let reason: string | undefined;
  createInterface({ input: child.stdout }).on('line', (line) => {
    const message = JSON.parse(line) as GuardMessage;
    if ('dataDir' in message) dataDir.resolve(message.dataDir);
    else reason = message.error;
  });
  const failed = new Promise<ClusterError>((resolve) => {
    const fail = (why: string): void => {
      const error = new ClusterError(reason ?? why);
      dataDir.reject(error);
      exited.abort(error);
      resolve(error);
    };
    child.once('error', (error) => fail(error.message));
    child.once('close', (code, signal) => fail(`the cluster's guard process exited (${signal ?? code})`));
  });
  return {
    dataDir: dataDir.promise,
    exited: exited.signal,
    failed,
    async [Symbol.asyncDispose]() {
      endGuarded(child);
      await failed;
    },
  };
}

async function pollUntil(goal: string, isDone: () => Promise<boolean>, signal: AbortSignal): Promise<void> {
  if (!(await until(isDone, READY_TIMEOUT_MS, { signal, intervalMs: POLL_MS })))
    throw new ClusterError(`timed out waiting for ${goal}`);
}

async function untilDefaultServiceAccount(api: RestClientOptions, signal: AbortSignal): Promise<void> {
  await using client = new RestClient(api);
  const exists = async (): Promise<boolean> =>
    await client.get(serviceAccounts, 'default', { namespace: 'default', signal }).then(
      () => true,
      (error: unknown) => (isNotFound(error) ? false : Promise.reject(error)),
    );
  await pollUntil('the default ServiceAccount', exists, signal);
}

function processControl(control: ControlClient, signal: AbortSignal): ProcessControl {
  return {
    kill: async (name) => await control.act('kill', name),
    async restart(name) {
      const names = await control.act('restart', name);
      const areHealthy = async (): Promise<boolean> =>
        (await control.status()).processes.every((each) => !names.includes(each.name) || each.state === 'running');
      await pollUntil(`${names.join(' and ')} to become healthy`, areHealthy, signal);
      return names;
    },
  };
}

export async function startProcesses(options: WorkerOptions, stopped: AbortSignal): Promise<Backend> {
  // Rejects an unknown controller, for which the supervisor would restart the controller manager until its timeout.
  const shape = shapeOf(options);
  await using stack = new AsyncDisposableStack();
  const guard = stack.use(startGuard(options));
  const signal = AbortSignal.any([stopped, guard.exited]);
  const dataDir = await guard.dataDir;
  const control = new ControlClient(dataDir);
  // The supervisor enforces the timeout, and its error names the processes that are not ready.
  const isReady = async () => (await control.status().catch(() => undefined))?.ready === true;
  await until(isReady, Infinity, { signal, intervalMs: POLL_MS });
  const read = async (...path: string[]): Promise<string> => await readFile(join(dataDir, ...path), 'utf8');
  const api = await loadKubeconfig(join(dataDir, 'admin.kubeconfig'));
  if (runsController(shape, 'serviceaccount-controller')) await untilDefaultServiceAccount(api, signal);
  const kubeconfig = await read('admin.kubeconfig');
  const ca = await read('pki', 'ca.crt');
  const authority = await CertificateAuthority.load({ cert: ca, key: await read('pki', 'ca.key') });
  const processes = processControl(control, signal);
  const separateNodes = new Set((await control.status()).processes.map(({ node }) => node));
  const checkSharedNode = async (name: string): Promise<void> => {
    if (shape.hollowNodes.some((each) => each.name === name)) return;
    await using client = new RestClient(api);
    const node = await unlessGone(client.get(nodes, name, { signal }));
    if (node === undefined || !isFakeNode(node))
      throw new ClusterError(`the cluster has no node ${JSON.stringify(name)}`);
  };
  const setDown = async (name: string, value: 'true' | null): Promise<void> => {
    await checkSharedNode(name);
    await using client = new RestClient(api);
    const patch = { metadata: { annotations: { [NODE_DOWN_ANNOTATION]: value } } };
    await client.patch(nodes, name, 'merge', patch, { signal });
    const answers = async (): Promise<boolean> =>
      await resolves(client.raw('GET', `/api/v1/nodes/${name}/proxy/healthz`, { signal }));
    await pollUntil(`the kubelet of ${name}`, async () => (await answers()) === (value === null), signal);
  };
  const running = stack.move();
  return {
    kubeconfig,
    server: api.server,
    api: { ...api, leavesFailingServer: true },
    failed: guard.failed,
    processes,
    issueCertificate: async ({ hosts }) => ({
      ...(await authority.issue({ commonName: hosts[0] ?? '', hosts, usages: ['server'] })),
      ca,
    }),
    async kubeconfigFor({ user, groups }) {
      const pair = await authority.issue({ commonName: user, organizations: groups, usages: ['client'] });
      return encodeYaml(kubeconfigOf(api.server, user, { ...pair, ca }));
    },
    async stopNode(name) {
      await (separateNodes.has(name) ? processes.kill(name) : setDown(name, 'true'));
    },
    async startNode(name) {
      if (!separateNodes.has(name)) return await setDown(name, null);
      const status = await control.status();
      if (status.processes.some(({ node, state }) => node === name && state === 'killed'))
        await processes.restart(name);
    },
    [Symbol.asyncDispose]: async () => await running.disposeAsync(),
  };
}
