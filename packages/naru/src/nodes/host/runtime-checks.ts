/** The checks that must pass before a node uses a runtime of the host. */
import { existsSync } from 'node:fs';
import { readdir, rm } from 'node:fs/promises';
import { basename, join, resolve } from 'node:path';
import { invalidArgument, UsageError } from '@naru/component';
import { RefusedError } from '../../base/errors.ts';
import type { HostContext } from '../../base/terminal.ts';
import { cniPlugins, findCniPluginDir, missingForHostRuntime, refuseMissing } from '../../host/requirements.ts';
import { cniConfigOf, type HostRuntime } from '../../spec/host-runtime.ts';
import type { ClusterOptions } from '../../spec/options.ts';
import { readRuntimeReport, type RuntimeReport } from './runtime-report.ts';

export const DEFAULT_CNI_CONF_DIR = '/etc/cni/net.d';
const NAMED_PODS_MAX = 3;

/** The runtime settings from the flags. */
export interface HostRuntimeRequest {
  readonly endpoint?: string | undefined;
  /** An absolute path. */
  readonly cniConfDir?: string | undefined;
  /** The first flag that configures registries, which only naru's own containerd follows. */
  readonly registryFlag?: string | undefined;
}

/** A runtime as the flags and the last start select it, before it has been contacted. */
export interface HostRuntimeChoice {
  readonly socket: string;
  /** The value of --cni-conf-dir. */
  readonly cniConfDir: string | undefined;
  readonly before: HostRuntime | undefined;
}

/** Undefined if the node uses no runtime of the host. @throws UsageError */
export function chooseHostRuntime(
  request: HostRuntimeRequest,
  before: HostRuntime | undefined,
): HostRuntimeChoice | undefined {
  const { endpoint = before?.socket, cniConfDir, registryFlag } = request;
  if (endpoint === undefined) {
    if (cniConfDir !== undefined) throw new UsageError('--cni-conf-dir requires --container-runtime-endpoint');
    return undefined;
  }
  const socket = endpoint.replace(/^unix:\/\//u, '');
  if (!socket.startsWith('/')) throw invalidArgument('container-runtime-endpoint', endpoint, 'must be unix:///PATH');
  if (registryFlag !== undefined)
    throw new UsageError(
      `--${registryFlag} cannot be used with --container-runtime-endpoint; set this in the runtime's own configuration`,
    );
  return { socket, cniConfDir, before };
}

/** Another kubelet would terminate this node's pods as orphans. */
function refuseForeignPods({ runtimeName, foreignPods }: RuntimeReport): void {
  if (foreignPods.length === 0) return;
  const more = foreignPods.length > NAMED_PODS_MAX ? ` and ${foreignPods.length - NAMED_PODS_MAX} more` : '';
  throw new RefusedError(
    `${runtimeName} runs pods of another kubelet (${foreignPods.slice(0, NAMED_PODS_MAX).join(', ')}${more}). ` +
      'Stop that kubelet and its pods, or omit --container-runtime-endpoint to use a separate containerd.',
  );
}

function checkPlugins({ runtimeName, cniBinDirs: dirs = [] }: RuntimeReport): void {
  const missing = cniPlugins.filter((name) => !dirs.some((dir) => existsSync(join(dir, name))));
  if (dirs.length === 0 || missing.length === 0) return;
  const installed = findCniPluginDir();
  throw new RefusedError(
    `${runtimeName} finds no CNI plugin ${missing.join(', ')} in ${dirs.join(', ')}; install them there` +
      (installed === undefined ? '' : `, or set its CNI bin_dir to ${installed}`),
  );
}

/** A runtime uses only the first configuration in its directory, so naru's would either hide another one or be ignored. */
async function refuseForeignNetwork(dir: string, own: string): Promise<void> {
  const names = await readdir(dir).catch((error: NodeJS.ErrnoException) => {
    if (error.code === 'ENOENT') return [];
    throw new UsageError(`--cni-conf-dir: ${error.message}`, { cause: error });
  });
  const others = names.filter((name) => /\.(?:conf|conflist|json)$/u.test(name) && name !== basename(own));
  if (others.length === 0) return;
  const remedy = others.some((name) => name.startsWith('10-naru-'))
    ? 'If it belongs to another naru cluster, delete that cluster with `naru reset --data-dir DIR`.'
    : 'Move it elsewhere, or configure the runtime with an empty directory and pass that as --cni-conf-dir.';
  throw new RefusedError(`${dir} already has a CNI configuration (${others.join(', ')}). ${remedy}`);
}

/**
 * Checks that the node with this run directory can use the runtime. If the CNI directory has changed since the last start, the
 * node's configuration is removed from the old one.
 * @throws UsageError or RefusedError with the remedy
 */
export async function checkHostRuntime(
  { socket, cniConfDir: given, before }: HostRuntimeChoice,
  runDir: string,
  context: HostContext,
  cni?: ClusterOptions['cni'],
): Promise<HostRuntime> {
  refuseMissing('--container-runtime-endpoint', missingForHostRuntime(context.env));
  const report = await readRuntimeReport({ socket, runDir }, context);
  const { runtimeName: name } = report;
  refuseForeignPods(report);
  checkPlugins(report);
  const reported = report.cniConfDir ? resolve(report.cniConfDir) : undefined;
  if (given !== undefined && reported !== undefined && given !== reported)
    throw new UsageError(`--cni-conf-dir: ${name} reads its CNI configuration from ${reported}, not from ${given}`);
  const runtime = { socket, name, cniConfDir: given ?? reported ?? before?.cniConfDir ?? DEFAULT_CNI_CONF_DIR };
  if (cni !== 'none') await refuseForeignNetwork(runtime.cniConfDir, cniConfigOf(runtime, runDir));
  if (before !== undefined && before.cniConfDir !== runtime.cniConfDir)
    await rm(cniConfigOf(before, runDir), { force: true });
  return runtime;
}
