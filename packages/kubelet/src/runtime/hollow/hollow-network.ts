import { splitDualStack } from '@naru/api';
import { RuntimeError } from '../../errors.ts';
import { sandboxAddresses, type PodNetwork, type SandboxAddresses } from '../../runtime-service.ts';
import { PodAddresses } from '../pod-addresses.ts';

/** In-memory allocator of hollow pods' IPs, one from each of the node's pod CIDRs. */
export class HollowNetwork implements PodNetwork {
  readonly #bySandbox = new Map<string, readonly string[]>();
  readonly #inUse = new Set<string>();
  #ranges: readonly PodAddresses[] = [];

  setPodCIDR(podCIDR: string): void {
    this.#ranges = splitDualStack(podCIDR).map((each) => new PodAddresses(each));
  }

  notReadyReason(): string | undefined {
    return this.#ranges.length === 0
      ? 'Kubenet does not have netConfig. This is most likely due to lack of PodCIDR'
      : undefined;
  }

  /** Reserves IPs, such as those that a sandbox had before the kubelet restarted. */
  reserve(podSandboxId: string, ips: readonly string[]): void {
    this.#bySandbox.set(podSandboxId, ips);
    for (const ip of ips) this.#inUse.add(ip);
  }

  async setUpPod(podSandboxId: string): Promise<SandboxAddresses> {
    const ips = this.#bySandbox.get(podSandboxId) ?? this.#ranges.map((range) => range.next(this.#inUse));
    if (ips.length === 0) throw new RuntimeError('network', 'the node has no podCIDR yet');
    this.reserve(podSandboxId, ips);
    return sandboxAddresses(ips);
  }

  async tearDownPod(podSandboxId: string): Promise<void> {
    for (const ip of this.#bySandbox.get(podSandboxId) ?? []) this.#inUse.delete(ip);
    this.#bySandbox.delete(podSandboxId);
  }
}
