/** The command lines and environment of component processes. */
import { bundleOf, entryOf, isSourceRequested, makeBundles } from '@naru/bundler';
import { messageOf } from '@naru/component/message-of';
import { isSource, root } from '../../base/installation.ts';
import { memoryLimitBytes } from '@naru/node/machine-memory';
import { compileCache } from '../../base/user-cache.ts';
import { namespaceFile } from '../../spec/container-network.ts';
import type { ProcessSpec } from '../../spec/process-spec.ts';

/** From this much memory on, an API server's young generation may grow. */
const AMPLE_MEMORY_BYTES = 8 * 2 ** 30;
/** Below this much memory, store members collect garbage early. Under large writes, three would otherwise hold 100 MiB more. */
const SCARCE_MEMORY_BYTES = 2 * 2 ** 30;

/**
 * Node flags for a component. A small young generation keeps its heap small, and single-threaded scavenging uses less CPU. An API
 * server with hundreds of requests in flight would promote all of them to the old generation, so it gets a larger one.
 */
export function nodeFlagsOf(component: string, memoryBytes: number): readonly string[] {
  const semiSpaceMib = component === 'apiserver' && memoryBytes >= AMPLE_MEMORY_BYTES ? 32 : 8;
  const isFrugal = component === 'kv-raft' && memoryBytes < SCARCE_MEMORY_BYTES;
  const heap = isFrugal ? '--optimize-for-size' : `--max-semi-space-size=${semiSpaceMib}`;
  return ['--disable-warning=ExperimentalWarning', heap, '--no-parallel-scavenge'];
}

/** containerd's umask applies to the root directory of every container, which the container's user must be able to enter. */
const withDefaultUmask = ['sh', '-c', 'umask 022 && exec "$@"', 'sh'] as const;

/** A hostNetwork pod gets the host name of its containerd. Not every host has `hostname`, and only root may use sysctl for it. */
const withHostname = (name: string) =>
  ['unshare', '--uts', 'sh', '-c', 'hostname "$0" || sysctl -qw kernel.hostname="$0"; exec "$@"', name] as const;

/** Program and first arguments that run a component (`kv-raft`, `apiserver`, …); its flags follow. */
export type ComponentCommand = (component: string) => readonly [string, ...string[]];

/**
 * Returns the command that runs components from their bundles, or from source if a checkout is asked to or cannot build the
 * bundles. `print` reports the start and the failure of a build.
 */
export async function componentCommand(print: (message: string) => void): Promise<ComponentCommand> {
  const memoryBytes = memoryLimitBytes();
  const node = (component: string) => [process.execPath, ...nodeFlagsOf(component, memoryBytes)] as const;
  const fromSource: ComponentCommand = (component) => [...node(component), entryOf(root, component)];
  if (isSource && isSourceRequested()) return fromSource;
  try {
    if (isSource) await makeBundles(root, () => print('bundling the components'));
    return (component) => [...node(component), bundleOf(root, component)];
  } catch (error) {
    print(`failed to bundle the components; running them from source: ${messageOf(error)}`);
    return fromSource;
  }
}

/**
 * The command for a cluster process, either a component or containerd. It is wrapped in nsenter if it has a network namespace.
 */
export function processCommand(spec: ProcessSpec, command: ComponentCommand): readonly [string, ...string[]] {
  const own = spec.role === 'containerd' ? ([...withDefaultUmask, spec.package] as const) : command(spec.package);
  const { networkNamespace, role, node } = spec;
  if (networkNamespace === undefined) return own;
  const named = role === 'containerd' && node !== undefined ? withHostname(node) : [];
  return ['nsenter', `--net=${namespaceFile(networkNamespace)}`, '--', ...named, ...own];
}

/** Pins glibc's mmap threshold to its default. Otherwise glibc raises it whenever a larger buffer is freed, and then keeps such buffers. */
export const mallocSettings = { MALLOC_MMAP_THRESHOLD_: String(128 << 10) } as const;

/** The environment of a component: `env`, the compile cache, and `mallocSettings`. */
export function componentEnvironment(env: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  // containerd would report its own readiness to systemd as that of the cluster.
  const { NOTIFY_SOCKET: _hidden, ...inherited } = env;
  return { ...mallocSettings, ...inherited, NODE_COMPILE_CACHE: compileCache(env) };
}

/** A hook that runs before each start, and calls `onWait` while it delays the start. @returns arguments that replace the spec's */
export type Prepare = (options: {
  readonly signal: AbortSignal;
  readonly onWait: (reason: string) => void;
}) => Promise<readonly string[]>;
