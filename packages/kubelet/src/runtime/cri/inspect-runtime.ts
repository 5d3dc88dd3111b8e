import { once } from 'node:events';
import { statSync } from 'node:fs';
import { connect } from 'node:net';
import { messageOf, UsageError } from '@naru/component';
import type { PodSandbox, RuntimeVersion } from '../../runtime-service.ts';
import { CriClient } from './cri-client.ts';
import { OWNER_LABEL } from './shared-runtime.ts';

const TIMEOUT_MS = 20_000;
const USUAL_SOCKETS =
  'The usual sockets are /run/containerd/containerd.sock, /run/crio/crio.sock and /run/cri-dockerd.sock.';

/** The output of `--inspect-runtime`. */
interface RuntimeReport extends RuntimeVersion {
  /** The running pods of other owners, as NAMESPACE/NAME. */
  readonly foreignPods: readonly string[];
  /** The directories of the CNI configuration and plugins. Only containerd reports them. */
  readonly cniConfDir: string | undefined;
  readonly cniBinDirs: readonly string[] | undefined;
}

interface StatusMessage {
  readonly status: {
    readonly conditions: readonly { readonly type: string; readonly status: boolean; readonly message: string }[];
  };
  readonly info: Readonly<Record<string, string>>;
}

/** @throws UsageError if nothing accepts connections at the path */
async function checkSocket(path: string): Promise<void> {
  const socket = connect(path);
  try {
    await once(socket, 'connect');
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === 'ENOENT')
      throw new UsageError(`${path} does not exist; start the container runtime. ${USUAL_SOCKETS}`);
    if (code !== 'ECONNREFUSED')
      throw new UsageError(`failed to connect to the container runtime: ${messageOf(error)}`);
    throw new UsageError(
      statSync(path).isSocket()
        ? `${path} refuses connections; start the container runtime`
        : `${path} is not a socket. ${USUAL_SOCKETS}`,
    );
  } finally {
    socket.destroy();
  }
}

/** Describes a CRI runtime without changing it. @throws UsageError that says why the runtime cannot be used, and what to do */
export async function inspectRuntime(endpoint: string, owner: string | undefined): Promise<RuntimeReport> {
  using client = new CriClient(endpoint);
  const { path } = client;
  await checkSocket(path);
  const call = async <T>(method: string, request: object = {}): Promise<T> =>
    await client.call<T>('RuntimeService', method, request, { timeoutMs: TIMEOUT_MS });
  const { runtimeName, runtimeVersion } = await call<RuntimeVersion>('Version').catch((error: unknown) => {
    throw new UsageError(
      `${path} does not serve CRI v1 (${messageOf(error)}). For Docker, run cri-dockerd and use its socket. ` +
        'For containerd, remove "cri" from disabled_plugins in /etc/containerd/config.toml and restart it.',
    );
  });
  const notReady = (reason: string): UsageError => new UsageError(`${runtimeName} at ${path} is not ready: ${reason}`);
  const [{ status, info }, { items }] = await Promise.all([
    call<StatusMessage>('Status', { verbose: true }),
    call<{ readonly items: readonly PodSandbox[] }>('ListPodSandbox'),
  ]).catch((error: unknown) => {
    throw notReady(messageOf(error));
  });
  const ready = status.conditions.find(({ type }) => type === 'RuntimeReady');
  if (ready?.status !== true) throw notReady(ready?.message ?? 'no RuntimeReady condition');
  const cni = JSON.parse(info['cniconfig'] ?? '{}') as { PluginConfDir?: string; PluginDirs?: string[] };
  return {
    runtimeName,
    runtimeVersion,
    foreignPods: items
      .filter(({ state, labels }) => state === 'SANDBOX_READY' && labels[OWNER_LABEL] !== owner)
      .map(({ metadata }) => `${metadata.namespace}/${metadata.name}`),
    cniConfDir: cni.PluginConfDir,
    cniBinDirs: cni.PluginDirs,
  };
}
