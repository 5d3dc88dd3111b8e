/** Paths on a host, and their redirection to a node's own directories. Pure. */
import { posix } from 'node:path';

export interface Redirection {
  /** The path that manifests use, in canonical form. */
  readonly standard: string;
  readonly actual: string;
}

/** Whether `path` is `directory` or lies below it. Both must be absolute and normalized. */
export function isWithin(path: string, directory: string): boolean {
  return path === directory || directory === '/' || path.startsWith(`${directory}/`);
}

/** Normalizes a path. Manifests use both /run and its link /var/run. */
export function canonicalHostPath(path: string): string {
  const normal = posix.resolve('/', path);
  return isWithin(normal, '/var/run') ? normal.slice('/var'.length) : normal;
}

/** The most specific redirection that contains a canonical path. */
export function redirectionOf(all: readonly Redirection[], path: string): Redirection | undefined {
  return all
    .filter(({ standard }) => isWithin(path, standard))
    .toSorted((a, b) => b.standard.length - a.standard.length)[0];
}

/** Directories that the kernel, the runtime or the host's packages fill. */
const systemTrees = [
  '/bin',
  '/dev',
  '/lib',
  '/lib64',
  '/proc',
  '/run/containerd',
  '/run/netns',
  '/run/udev',
  '/sbin',
  '/sys',
  '/usr/bin',
  '/usr/lib',
  '/usr/sbin',
];

/** Whether an empty directory of a node could not stand in for a canonical path. */
export const isSystemPath = (path: string): boolean =>
  ['/etc', '/var'].includes(path) || systemTrees.some((each) => isWithin(path, each) || isWithin(each, path));
