/** A container runtime that the host already runs, and that a node shares with the host's other programs. Pure. */
import { basename, join } from 'node:path';

export interface HostRuntime {
  /** The path of its CRI socket. */
  readonly socket: string;
  /** The directory from which it reads its CNI configuration. */
  readonly cniConfDir: string;
  /** The name that it reported at the last start: `containerd`, `cri-o`, `docker`, … */
  readonly name: string;
}

/** Marks a node's pods in the runtime. Like the run directory, it is unique among the host's running nodes. */
export const ownerOf = (runDir: string): string => basename(runDir);

export const cniConfigOf = ({ cniConfDir }: Pick<HostRuntime, 'cniConfDir'>, runDir: string): string =>
  join(cniConfDir, `10-${ownerOf(runDir)}.conflist`);

/** @param dir the run directory for a runtime of the host; otherwise containerd's own directory */
export const cniTemplateOf = (dir: string): string => join(dir, 'cni.template');

/** An archive of the built-in images, for the user to load. */
export const builtInImagesOf = (runDir: string): string => join(runDir, 'built-in-images.tar');

const loadCommands: Readonly<Record<string, string>> = {
  containerd: 'ctr --namespace k8s.io images import',
  docker: 'docker load --input',
  'cri-o': 'sudo podman load --input',
};

/** The command that imports an archive into the runtime, for which CRI has no call. Undefined for an unknown runtime. */
export function loadCommandOf({ name }: HostRuntime, file: string): string | undefined {
  return Object.hasOwn(loadCommands, name) ? `${loadCommands[name]} ${file}` : undefined;
}

/** The pod sandbox image. It is built locally, so that nodes need no registry. */
export const pauseImageName = 'naru.dev/pause:1';

export const containerdSocket = (runDir: string): string => join(runDir, 'containerd.sock');

export const cniConfDirOf = (containerdDir: string): string => join(containerdDir, 'cni');

/** The CNI configuration that the kubelet generates from the template. */
export const cniConfigFile = (containerdDir: string): string =>
  join(cniConfDirOf(containerdDir), '10-containerd-net.conflist');
