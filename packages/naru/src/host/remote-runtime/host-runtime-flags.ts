/** The flags that select a runtime of the host, and the checks that must pass before a node uses it. */
import { existsSync } from 'node:fs';
import { readdir, rm } from 'node:fs/promises';
import { basename, join, resolve } from 'node:path';
import { UsageError, type FlagTable, type FlagValues } from '@naru/component';
import { RefusedError } from '../../base/errors.ts';
import { cniConfigOf, type HostRuntime } from '../../spec/host-runtime.ts';
import { givenRegistryFlag } from '../registries/registry-flags.ts';
import { cniPlugins, findCniPluginDir, missingForHostRuntime } from '../requirements.ts';
import { readRuntimeReport, type Console, type RuntimeReport } from './runtime-report.ts';

const DEFAULT_CNI_CONF_DIR = '/etc/cni/net.d';
const NAMED_PODS_MAX = 3;

export const hostRuntimeFlags = {
  'container-runtime-endpoint': {
    type: 'string',
    description:
      'CRI socket of a containerd, CRI-O or cri-dockerd that this host already runs, as unix:///PATH. The host itself becomes the node.',
  },
  'cni-conf-dir': {
    type: 'string',
    description: `Directory from which that runtime reads its CNI configuration. (default the one that containerd reports, or ${DEFAULT_CNI_CONF_DIR})`,
  },
} as const satisfies FlagTable;

type Values = FlagValues<typeof hostRuntimeFlags> & Parameters<typeof givenRegistryFlag>[0];

/** A runtime as the flags and the last start select it, before it has been contacted. */
export interface HostRuntimeChoice {
  readonly socket: string;
  /** The value of --cni-conf-dir. */
  readonly cniConfDir: string | undefined;
  readonly before: HostRuntime | undefined;
}

/** Undefined if the node uses no runtime of the host. @throws UsageError */
export function chooseHostRuntime(
  values: Values,
  before: HostRuntime | undefined,
  cwd: string,
): HostRuntimeChoice | undefined {
  const { 'container-runtime-endpoint': endpoint = before?.socket, 'cni-conf-dir': dir } = values;
  if (endpoint === undefined) {
    if (dir !== undefined) throw new UsageError('--cni-conf-dir requires --container-runtime-endpoint');
    return undefined;
  }
  const socket = endpoint.replace(/^unix:\/\//u, '');
  if (!socket.startsWith('/'))
    throw new UsageError(
      `invalid argument ${JSON.stringify(endpoint)} for "--container-runtime-endpoint" flag: must be unix:///PATH`,
    );
  const registryFlag = givenRegistryFlag(values);
  if (registryFlag !== undefined)
    throw new UsageError(
      `--${registryFlag} cannot be used with --container-runtime-endpoint; set this in the runtime's own configuration`,
    );
  return { socket, cniConfDir: dir ? resolve(cwd, dir) : undefined, before };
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
  runFolder: string,
  console: Console,
): Promise<HostRuntime> {
  const missing = missingForHostRuntime(console.env);
  if (missing.length > 0)
    throw new UsageError(
      `this host does not meet the requirements of --container-runtime-endpoint:\n  ${missing.join('\n  ')}`,
    );
  const report = await readRuntimeReport({ socket, runFolder }, console);
  const { runtimeName: name } = report;
  refuseForeignPods(report);
  checkPlugins(report);
  const reported = report.cniConfDir ? resolve(report.cniConfDir) : undefined;
  if (given !== undefined && reported !== undefined && given !== reported)
    throw new UsageError(`--cni-conf-dir: ${name} reads its CNI configuration from ${reported}, not from ${given}`);
  const runtime = { socket, name, cniConfDir: given ?? reported ?? before?.cniConfDir ?? DEFAULT_CNI_CONF_DIR };
  await refuseForeignNetwork(runtime.cniConfDir, cniConfigOf(runtime, runFolder));
  if (before !== undefined && before.cniConfDir !== runtime.cniConfDir)
    await rm(cniConfigOf(before, runFolder), { force: true });
  return runtime;
}
