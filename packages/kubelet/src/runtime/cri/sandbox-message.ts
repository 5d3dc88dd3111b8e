import type { PodSandboxConfig } from '../../runtime-service.ts';

/** Converts to CRI's PodSandboxConfig. A hostNetwork pod gets no hostname of its own, because runtimes reject one. */
export function sandboxMessage({ hostNetwork, hostname, ...config }: PodSandboxConfig): object {
  return { ...config, hostname: hostNetwork ? '' : hostname };
}
