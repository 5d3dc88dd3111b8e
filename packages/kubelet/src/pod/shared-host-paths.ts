import { join } from 'node:path';
import { controllerOf, type Container, type Pod } from '@naru/api';
import { canonicalHostPath, isSystemPath } from '@naru/node/host-paths';
import type { NodePaths } from '../volume/node-paths.ts';

/** A hostPath without a type may be a file or a socket, which the name usually shows. */
const isDirectory = (path: string, type = ''): boolean =>
  type === ''
    ? !/(?:\.(?:conf|lock|sock)|\/localtime|\/machine-id|\/os-release)$/u.test(path)
    : type.startsWith('Directory');

/** A warning for each directory that a DaemonSet's container can write to, and that the host's other nodes see too. */
export function sharedHostPathWarnings(pod: Pod, container: Container, paths: NodePaths): readonly string[] {
  if (controllerOf(pod)?.kind !== 'DaemonSet') return [];
  const hostPaths = new Map(pod.spec?.volumes?.map(({ name, hostPath }) => [name, hostPath]));
  const shared = (container.volumeMounts ?? []).flatMap(({ name, readOnly, subPath = '', subPathExpr }) => {
    const hostPath = hostPaths.get(name);
    // A subPathExpr usually has the name of the pod or the node.
    if (hostPath === undefined || readOnly === true || subPathExpr) return [];
    const path = canonicalHostPath(join(hostPath.path, subPath));
    return isDirectory(path, hostPath.type) && !isSystemPath(path) && !paths.isOwn(paths.locate(path)) ? [path] : [];
  });
  return Array.from(
    new Set(shared),
    (path) =>
      `hostPath ${path} is shared by all nodes on this machine, so the DaemonSet's pods can overwrite each other's files. ` +
      `To give each node its own directory, restart the cluster with --private-host-path ${path}`,
  );
}
