import { join, relative, resolve } from 'node:path';
import { isWithin } from '@naru/node';
import { logDirectories, standardLogDirectories, type LogLocation } from '../log/log-path.ts';

const STANDARD_ROOT_DIR = '/var/lib/kubelet';

interface Redirection {
  /** The path that manifests use. */
  readonly standard: string;
  readonly actual: string;
}

/**
 * Translates the standard paths that node agents have in their manifests to this node's own directories. Several nodes can share
 * a host, so none of them can own the host's /var/lib/kubelet or /var/log/pods. A mount namespace for each node would hide
 * later mounts of a host whose mounts are private.
 */
export class NodePaths {
  readonly rootDir: string;
  readonly #redirections: readonly Redirection[];

  constructor(location: LogLocation) {
    this.rootDir = location.rootDir;
    const { pods, links, isRedirected } = logDirectories(location);
    const logs = [
      { standard: standardLogDirectories.pods, actual: pods },
      { standard: standardLogDirectories.links, actual: links },
    ];
    const root = { standard: STANDARD_ROOT_DIR, actual: location.rootDir };
    this.#redirections = [root, ...(isRedirected ? logs : [])].filter(({ standard, actual }) => standard !== actual);
  }

  /** The host path that a hostPath stands for. */
  locate(path: string): string {
    const { directory, subPath } = this.locateSubPath(path, '');
    return subPath === '' ? directory : join(directory, subPath);
  }

  /** Like `locate`, for a subPath of a volume. The result's subPath must still be resolved safely within its directory. */
  locateSubPath(volume: string, subPath: string): { readonly directory: string; readonly subPath: string } {
    const path = resolve('/', volume, subPath);
    const found = this.#redirections.find(({ standard }) => isWithin(path, standard));
    if (found === undefined || isWithin(path, this.rootDir)) return { directory: volume, subPath };
    return { directory: found.actual, subPath: relative(found.standard, path) };
  }

  /** The redirected directories strictly below a host directory. */
  below(directory: string): readonly Redirection[] {
    const parent = resolve('/', directory);
    return this.#redirections.filter(({ standard }) => standard !== parent && isWithin(standard, parent));
  }
}
