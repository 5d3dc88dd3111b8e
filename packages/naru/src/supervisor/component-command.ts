/** How components' processes are started. */
import { join } from 'node:path';
import { compileCache, isSource, root } from '../installation.ts';
import { namespaceFile } from '../machine/container-network.ts';
import type { ProcessSpec } from '../topology.ts';
import { bundleOf, makeBundles } from './bundle.ts';

/** V8 settings of the components: their heaps are small, and a small young generation keeps them so. One thread collects it for less. */
const nodeFlags = [
  '--disable-warning=ExperimentalWarning',
  '--max-semi-space-size=8',
  '--no-parallel-scavenge',
] as const;

/** Program and first arguments that run a component (`kv-raft`, `apiserver`, …); its flags follow. */
export type ComponentCommand = (component: string) => readonly [string, ...string[]];

/**
 * How the components are run: from their bundles, or where a checkout cannot make these, from their sources. `print` is told when
 * bundles are made, and when they cannot be.
 */
export async function componentCommand(print: (message: string) => void): Promise<ComponentCommand> {
  const node = [process.execPath, ...nodeFlags] as const;
  try {
    if (isSource) await makeBundles(root, () => print('bundling the components'));
    return (component) => [...node, bundleOf(root, component)];
  } catch (error) {
    print(
      `failed to bundle the components; running them from source: ${error instanceof Error ? error.message : String(error)}`,
    );
    return (component) => [...node, join(root, 'packages', component, 'src', 'main.ts')];
  }
}

/** What is run for a process of the cluster: a component, or a program of the machine; in its network namespace. */
export function processCommand(spec: ProcessSpec, command: ComponentCommand): readonly [string, ...string[]] {
  const own = spec.role === 'containerd' ? ([spec.package] as const) : command(spec.package);
  const { networkNamespace } = spec;
  return networkNamespace === undefined ? own : ['nsenter', `--net=${namespaceFile(networkNamespace)}`, '--', ...own];
}

/**
 * The environment of a component's process: `env`, the compile cache, and glibc's default for how large a buffer has its own
 * mapping, which as a setting stays the same. Otherwise glibc raises it with each larger buffer that is freed, and the process
 * keeps the memory of buffers that it once needed.
 */
export function componentEnvironment(env: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  return {
    MALLOC_MMAP_THRESHOLD_: String(128 << 10),
    ...env,
    NODE_COMPILE_CACHE: compileCache(env),
  };
}
