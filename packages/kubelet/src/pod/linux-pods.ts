import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Container, Pod, Stored } from '@naru/api';
import { dottedSysctl } from '@naru/api/rules';
import { readOrEmpty } from '@naru/node';
import { dnsConfig, hostsFile, podNames, portMappings, type ClusterNames } from '../plan/pod-network.ts';
import { specOf } from '../plan/pod-spec.ts';
import { containerSecurityContext, sandboxSecurityContext } from '../plan/security-context.ts';
import type { ContainerConfig, Image, Mount, PodSandboxConfig, UserNamespace } from '../runtime-service.ts';
import { nodeResolver } from './node-resolver.ts';
import type { CgroupPolicy, PodCgroups } from './pod-cgroups.ts';
import { userNamespaceOf } from './user-namespaces.ts';

const HOSTS_PATH = '/etc/hosts';

export interface LinuxPodsOptions extends ClusterNames {
  /** The parent cgroup of the node's pods (`--cgroup-root`). */
  readonly cgroupRoot: string;
  readonly cgroups?: CgroupPolicy;
  /** Path of the node's resolv.conf; '' for none. */
  readonly resolvConf: string;
  /** Lines to append to the host's /etc/hosts for hostNetwork pods. */
  readonly extraNodeHosts?: string;
  readonly seccompProfileRoot: string;
  readonly seccompDefault?: boolean;
}

/** Builds the Linux-specific CRI config of sandboxes and containers: namespaces, users, cgroups and DNS. */
export class LinuxPods {
  readonly cgroups: PodCgroups;
  readonly #options: LinuxPodsOptions;
  readonly #podsDir: string;

  /** @param podsDir holds one directory per pod, named for its uid */
  constructor(options: LinuxPodsOptions, podsDir: string, cgroups: PodCgroups) {
    this.cgroups = cgroups;
    this.#options = options;
    this.#podsDir = podsDir;
  }

  /** @throws Error if the pod's hostname is too long, or no ID range is left for its user namespace */
  sandbox(pod: Stored<Pod>): Pick<PodSandboxConfig, 'hostname' | 'dnsConfig' | 'portMappings' | 'linux'> {
    const { securityContext: { sysctls = [] } = {} } = specOf(pod);
    return {
      hostname: podNames(pod, this.#options).hostname,
      dnsConfig: dnsConfig(
        pod,
        this.#options,
        nodeResolver({ ...this.#options, hostNetwork: specOf(pod).hostNetwork === true }),
      ),
      portMappings: portMappings(pod),
      linux: {
        cgroupParent: this.cgroups.parentOf(pod),
        securityContext: sandboxSecurityContext(pod, { userNamespace: this.#userNamespace(pod) }),
        sysctls: Object.fromEntries(sysctls.map(({ name, value }) => [dottedSysctl(name), value])),
      },
    };
  }

  /** @param targetId the container whose PID namespace an ephemeral container joins */
  container(
    pod: Stored<Pod>,
    container: Container,
    { image, targetId }: { readonly image: Image; readonly targetId?: string | undefined },
  ): NonNullable<ContainerConfig['linux']> {
    const { seccompProfileRoot, seccompDefault } = this.#options;
    const options = { image, targetId, seccompProfileRoot, seccompDefault, userNamespace: this.#userNamespace(pod) };
    return {
      resources: this.cgroups.resources(pod, container),
      securityContext: containerSecurityContext(pod, container, options),
    };
  }

  #userNamespace(pod: Stored<Pod>): UserNamespace {
    if (specOf(pod).hostUsers !== false) return { mode: 'NODE' };
    return userNamespaceOf(this.#podsDir, pod.metadata.uid);
  }

  /**
   * Writes the pod's /etc/hosts and returns its mount; undefined if the container mounts its own. Runs at each container start.
   */
  hostsMount(
    pod: Stored<Pod>,
    container: Container,
    at: { readonly podDir: string; readonly podIPs: readonly string[] },
  ): Mount | undefined {
    if (container.volumeMounts?.some(({ mountPath }) => mountPath === HOSTS_PATH) === true) return undefined;
    const text = hostsFile(pod, {
      names: podNames(pod, this.#options),
      podIPs: at.podIPs,
      nodeHosts: readOrEmpty(HOSTS_PATH) + (this.#options.extraNodeHosts ?? ''),
    });
    const hostPath = join(at.podDir, 'etc-hosts');
    mkdirSync(at.podDir, { recursive: true });
    writeFileSync(hostPath, text, { mode: 0o644 });
    return { containerPath: HOSTS_PATH, hostPath, readonly: false };
  }
}
