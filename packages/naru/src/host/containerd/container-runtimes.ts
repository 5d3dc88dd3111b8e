import { existsSync } from 'node:fs';
import { chmod, mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { writeDurably } from '@naru/component';
import { pause } from '@naru/component/poll';
import { containerdSocket } from '../../spec/host-runtime.ts';
import { redirectionsOf, type NodeDirectories } from '../../spec/node-directories.ts';
import type { ClusterOptions, RegistryOptions } from '../../spec/options.ts';
import { builtInImages } from '../images/built-in-images.ts';
import { prepareHostsDirectory } from '../registries/hosts-directory.ts';
import { authConfigs } from '../registries/registry-hosts.ts';
import { findCniPluginDir, mayLowerOomScore, missingAsRoot, refuseMissing } from '../requirements.ts';
import { writeCniConfig } from './cni-config.ts';
import { linkCniPlugins, pluginDirOf } from './cni-plugins.ts';
import { containerdConfig } from './containerd-config.ts';
import { withDropIn } from './containerd-drop-in.ts';
import { importImages } from './containerd-images.ts';

const SOCKET_POLL_MS = 50;

/**
 * Checks that this host can run container nodes.
 * @returns the CNI plugin directory
 * @throws UsageError that lists all unmet requirements
 */
export function requireContainers(env: NodeJS.ProcessEnv, wish: string): string {
  refuseMissing(wish, missingAsRoot(env));
  return findCniPluginDir() ?? '';
}

interface RuntimeDirs extends NodeDirectories {
  /** The name of the bridge interface for the node's pods. */
  readonly bridge: string;
}

/** Configures the nodes' containerd instances, and imports the built-in images once they are up. */
export class ContainerRuntimes implements AsyncDisposable {
  readonly #stop = new AbortController();
  readonly #imports: Promise<unknown>;
  readonly #pluginLinks: Disposable;

  private constructor(nodes: readonly RuntimeDirs[], images: Buffer, pluginLinks: Disposable) {
    this.#pluginLinks = pluginLinks;
    this.#imports = Promise.all(nodes.map(async ({ runFolder }) => await this.#import(runFolder, images)));
  }

  /** Writes the containerd and CNI configuration of each node. */
  static async prepare(
    nodes: readonly RuntimeDirs[],
    {
      plugins,
      cni,
      registries = {},
      disableCgroup,
      print,
    }: {
      readonly print: (line: string) => void;
      readonly plugins: string;
      readonly cni?: ClusterOptions['cni'];
      readonly disableCgroup?: boolean;
      readonly registries?: RegistryOptions | undefined;
    },
  ): Promise<ContainerRuntimes> {
    const hasBuiltInNetwork = cni !== 'none';
    using pluginLinks = new DisposableStack();
    for (const node of nodes) {
      const { containerdDir, runFolder, bridge } = node;
      await mkdir(containerdDir, { recursive: true, mode: 0o711 });
      await mkdir(runFolder, { recursive: true, mode: 0o711 });
      // Pods with a user namespace reach their root file systems through it, whatever the umask.
      await chmod(runFolder, 0o711);
      for (const { actual } of redirectionsOf(node))
        if ((await mkdir(actual, { recursive: true, mode: 0o750 })) !== undefined) await chmod(actual, 0o755);
      pluginLinks.use(await linkCniPlugins(node, { plugins, hasBuiltInNetwork, print }));
      const cniPluginDir = pluginDirOf(containerdDir);
      const config = { ...node, cniPluginDir, hasBuiltInNetwork, restrictOomScoreAdj: !mayLowerOomScore() };
      const hostsDir = await prepareHostsDirectory(registries, config);
      const own = containerdConfig({ ...config, hostsDir, authConfigs: authConfigs(registries), disableCgroup });
      const text = withDropIn(own, registries.containerdConfig);
      // It may have registry credentials.
      await writeDurably(join(containerdDir, 'config.toml'), text, { mode: 0o600 });
      if (hasBuiltInNetwork) await writeCniConfig(containerdDir, { bridge, plugins });
    }
    return new ContainerRuntimes(nodes, await builtInImages(), pluginLinks.move());
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort();
    this.#pluginLinks[Symbol.dispose]();
    await this.#imports;
  }

  /** Imports the built-in images into a node, retrying until its containerd is up. */
  async #import(runDir: string, archive: Buffer): Promise<void> {
    while (!this.#stop.signal.aborted) {
      const isThere = existsSync(containerdSocket(runDir));
      const done =
        isThere && (await importImages(runDir, Readable.from([archive])).catch(() => undefined)) !== undefined;
      if (done) return;
      await pause(SOCKET_POLL_MS, this.#stop.signal);
    }
  }
}
