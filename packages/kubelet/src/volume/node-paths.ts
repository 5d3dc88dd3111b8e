import { join, relative } from 'node:path';
import { canonicalHostPath, isWithin, redirectionOf, type Redirection } from '@naru/node/host-paths';
import { logDirectories, standardLogDirectories, type LogLocation } from '../log/log-path.ts';

const STANDARD_ROOT_DIR = '/var/lib/kubelet';

/** The settings of a node that does not have its host to itself. */
export interface SharedHostOptions {
  /** In addition to those of the root and log directories. */
  readonly hostPathRedirections?: readonly Redirection[] | undefined;
  readonly warnsOfSharedHostPaths?: boolean | undefined;
  /** Whether the hosts file of a hostNetwork pod resolves the node's name. */
  readonly addsNodeHostEntry?: boolean | undefined;
}

/**
 * Translates the standard paths that node agents have in their manifests to this node's own directories. Several nodes can share
 * a host, so none of them can own the host's /var/lib/kubelet or /var/log/pods. A mount namespace for each node would hide
 * later mounts of a host whose mounts are private.
 */
export class NodePaths {
  readonly rootDir: string;
  readonly #redirections: readonly Redirection[];

  constructor(options: LogLocation & SharedHostOptions) {
    const { rootDir, hostPathRedirections = [] } = options;
    this.rootDir = rootDir;
    const { pods, links, isRedirected } = logDirectories(options);
    const logs = [
      { standard: standardLogDirectories.pods, actual: pods },
      { standard: standardLogDirectories.links, actual: links },
    ];
    const own = [{ standard: STANDARD_ROOT_DIR, actual: rootDir }, ...(isRedirected ? logs : [])];
    // The kubelet would not find a plugin's socket in a part of its own directories that led elsewhere.
    const others = hostPathRedirections.filter(({ standard }) => redirectionOf(own, standard) === undefined);
    this.#redirections = [...own, ...others]
      .filter(({ standard, actual }) => standard !== actual)
      .toSorted((a, b) => a.standard.length - b.standard.length);
  }

  /** Whether a path on the host is in one of the node's directories. */
  isOwn(path: string): boolean {
    return isWithin(path, this.rootDir) || this.#redirections.some(({ actual }) => isWithin(path, actual));
  }

  /** The host path that a hostPath stands for. */
  locate(path: string): string {
    const { directory, subPath } = this.locateSubPath(path, '');
    return subPath === '' ? directory : join(directory, subPath);
  }

  /** Like `locate`, for a subPath of a volume. The result's subPath must still be resolved safely within its directory. */
  locateSubPath(volume: string, subPath: string): { readonly directory: string; readonly subPath: string } {
    const path = canonicalHostPath(join(volume, subPath));
    const found = redirectionOf(this.#redirections, path);
    if (found === undefined || this.isOwn(path)) return { directory: volume, subPath };
    return { directory: found.actual, subPath: relative(found.standard, path) };
  }

  /** The node's directories that belong strictly below a host directory, parents first. */
  below(directory: string): readonly { readonly subPath: string; readonly actual: string }[] {
    const path = canonicalHostPath(directory);
    const [own] = this.#redirections
      .filter(({ actual }) => isWithin(path, actual))
      .toSorted((a, b) => b.actual.length - a.actual.length);
    const parent = own === undefined ? path : join(own.standard, relative(own.actual, path));
    return this.#redirections
      .filter(({ standard }) => standard !== parent && isWithin(standard, parent))
      .map(({ standard, actual }) => ({ subPath: relative(parent, standard), actual }));
  }
}
