import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { chmod, mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import { writeDurably } from '@naru/component';
import { locateImage } from '@naru/node';
import { containerdSocket } from '../../spec/host-runtime.ts';
import { redirectionsOf, type NodeDirectories } from '../../spec/node-directories.ts';
import type { ClusterOptions, RegistryOptions } from '../../spec/options.ts';
import { builtInImages } from '../images/built-in-images.ts';
import { prepareHostsDirectory } from '../registries/hosts-directory.ts';
import { findCniPluginDir, mayLowerOomScore, missingAsRoot, refuseMissing } from '../requirements.ts';
import { writeCniConfig } from './cni-config.ts';
import { linkCniPlugins, pluginDirOf } from './cni-plugins.ts';
import { containerdConfig } from './containerd-config.ts';
import { withDropIn } from './containerd-drop-in.ts';

const run = promisify(execFile);
/** The containerd namespace that CRI uses. */
const NAMESPACE = 'k8s.io';
const SOCKET_POLL_MS = 50;

/**
 * Imports a `docker save` or OCI layout archive, from a file or a stream, into a node. Rejects with ctr's error message.
 * @returns the fully qualified image names that CRI uses; an OCI layout may contain short names such as `busybox:1`
 */
export async function importImages(runDir: string, archive: string | Readable): Promise<readonly string[]> {
  return await importImagesAt(containerdSocket(runDir), archive);
}

/** Like `importImages`, for the containerd that listens on `socket`. */
export async function importImagesAt(socket: string, archive: string | Readable): Promise<readonly string[]> {
  const images = ['--address', socket, '--namespace', NAMESPACE, 'images'];
  // Since containerd 2, ctr truncates the image names in its output unless --local is given.
  const options = (await run('ctr', ['images', 'import', '--help'])).stdout.includes('--local') ? ['--local'] : [];
  const running = run('ctr', [...images, 'import', ...options, typeof archive === 'string' ? archive : '-']);
  const { stdin } = running.child;
  // Pipe errors are ignored, because ctr reports the failure.
  if (typeof archive !== 'string' && stdin !== null) void pipeline(archive, stdin).catch(() => undefined);
  const { stdout } = await running.catch((error: Error & { readonly stderr?: string }) => {
    throw new Error(error.stderr?.trim() || error.message, { cause: error });
  });
  const names: string[] = [];
  for (const [, name = ''] of stdout.matchAll(/^unpacking (\S+)/gmu)) {
    const { host, path } = locateImage(name);
    const full = `${host}/${path}`;
    names.push(full);
    // The kubelet recognizes an imported image by a tag without a digest, so an image that is named by a digest gets such a tag too.
    const [, digest] = name.split('@sha256:');
    if (digest !== undefined) await run('ctr', [...images, 'tag', '--force', name, `naru.dev/loaded:${digest}`]);
    if (full === name) continue;
    await run('ctr', [...images, 'tag', '--force', name, full]);
    await run('ctr', [...images, 'rm', name]);
  }
  return names;
}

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
      const text = withDropIn(containerdConfig({ ...config, hostsDir, disableCgroup }), registries.containerdConfig);
      // The drop-in may have registry credentials.
      await writeDurably(join(containerdDir, 'config.toml'), text, { mode: 0o600 });
      if (hasBuiltInNetwork) await writeCniConfig(containerdDir, { bridge, plugins });
    }
    return new ContainerRuntimes(nodes, builtInImages(), pluginLinks.move());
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
      await delay(SOCKET_POLL_MS, undefined, { signal: this.#stop.signal }).catch(() => undefined);
    }
  }
}
