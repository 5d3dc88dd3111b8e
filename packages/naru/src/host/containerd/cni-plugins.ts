/**
 * The directory from which a node's containerd runs CNI plugins. It has a link for each of the host's plugins, and for each one that a
 * pod has installed in the node's /opt/cni/bin.
 *
 * A plugin reads the files of its DaemonSet at fixed paths, such as /run/flannel. So the links lead to a launcher, which runs the
 * plugin in a mount namespace where those paths are the node's own directories.
 */
import { readdirSync, renameSync, rmSync, symlinkSync, watch } from 'node:fs';
import { join } from 'node:path';
import { messageOf, shellWord, writeDurably } from '@naru/component';
import { installedPluginsOf, redirectionsOf, type NodeDirectories } from '../../spec/node-directories.ts';
import { installSourceAddressFilter } from './source-address-filter.ts';

export const pluginDirOf = (containerdDir: string): string => join(containerdDir, 'cni-bin');

/** Without root, a mount point cannot be created in every directory. Plugins find each other through CNI_PATH, and not in /opt. */
function launcherScript(node: NodeDirectories, hostPlugins: string): string {
  const mounts = redirectionsOf(node).map(
    ({ standard, actual }) => `redirect ${shellWord(standard)} ${shellWord(actual)}`,
  );
  return `#!/bin/sh
redirect() { if mkdir -p "$1" 2> /dev/null; then mount --no-mtab --bind "$2" "$1" || exit; fi; }
case $NARU_CNI_NAMESPACE in
  '') NARU_CNI_NAMESPACE=new exec unshare --mount --propagation slave "$0" "$@" ;;
  new)
    ${mounts.join('\n    ')}
    ;;
esac
plugin=${shellWord(installedPluginsOf(node.containerdDir))}/\${0##*/}
[ -e "$plugin" ] || plugin=${shellWord(hostPlugins)}/\${0##*/}
NARU_CNI_NAMESPACE=ready exec "$plugin" "$@"
`;
}

interface PluginOptions {
  /** The directory of the host's plugins. */
  readonly plugins: string;
  readonly hasBuiltInNetwork: boolean;
  readonly print: (line: string) => void;
}

/** Fills the directory, and adds the plugins that pods install until the result is disposed. */
export async function linkCniPlugins(
  node: NodeDirectories,
  { plugins, hasBuiltInNetwork, print }: PluginOptions,
): Promise<Disposable> {
  const [dir, installed] = [pluginDirOf(node.containerdDir), installedPluginsOf(node.containerdDir)];
  const launcher = join(dir, '.launcher');
  await writeDurably(launcher, launcherScript(node, plugins), { mode: 0o755 });
  const isFiltered = hasBuiltInNetwork && (await installSourceAddressFilter(plugins, dir, print));
  const link = (name: string, target: string): void => {
    if (name.startsWith('.') || (isFiltered && ['bridge', 'bridge.lock'].includes(name))) return;
    // Replaced atomically, because containerd may be running.
    const temporary = join(dir, '.link');
    rmSync(temporary, { force: true });
    symlinkSync(target, temporary);
    renameSync(temporary, join(dir, name));
  };
  // The built-in network names the node's directories itself, and starts pods sooner without the launcher.
  for (const name of readdirSync(plugins)) link(name, hasBuiltInNetwork ? join(plugins, name) : launcher);
  const warn = (error: unknown): void =>
    print(`warning: CNI plugins that pods install in ${installed} work only after a restart: ${messageOf(error)}`);
  const linkInstalled = (): void => {
    for (const name of readdirSync(installed)) link(name, launcher);
  };
  const watching = new DisposableStack();
  try {
    const watcher = watch(installed, { persistent: false }, (event) => {
      try {
        if (event === 'rename') linkInstalled();
      } catch (error) {
        // The supervisor reports a deleted data directory.
        if ((error as NodeJS.ErrnoException).code !== 'ENOENT') warn(error);
      }
    });
    watching.adopt(watcher.on('error', warn), () => watcher.close());
  } catch (error) {
    warn(error);
  }
  linkInstalled();
  return watching;
}
