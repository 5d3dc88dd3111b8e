import { parseIp } from '@naru/api';
import { RuntimeError } from '../../errors.ts';
import { ipv4Text, podAddressesOf, type PodAddresses } from '../pod-addresses.ts';
import type { PodNetwork } from '../../runtime-service.ts';

/** In-memory allocator of hollow pods' IPs from the node's podCIDR. */
export class HollowNetwork implements PodNetwork {
  readonly #bySandbox = new Map<string, number>();
  readonly #inUse = new Set<number>();
  #range: PodAddresses | undefined;
  #next = 0;

  setPodCIDR(podCIDR: string): void {
    this.#range = podAddressesOf(podCIDR);
    this.#next = this.#range.first;
  }

  notReadyReason(): string | undefined {
    return this.#range === undefined
      ? 'Kubenet does not have netConfig. This is most likely due to lack of PodCIDR'
      : undefined;
  }

  /** Reserves the IP that a sandbox had before the kubelet restarted. */
  reserve(podSandboxId: string, ip: string): void {
    const address = parseIp(ip);
    if (address?.family !== 4) return;
    const value = Number(address.number);
    this.#bySandbox.set(podSandboxId, value);
    this.#inUse.add(value);
  }

  async setUpPod(podSandboxId: string): Promise<{ readonly ip: string }> {
    const given = this.#bySandbox.get(podSandboxId);
    if (given !== undefined) return { ip: ipv4Text(given) };
    const range = this.#range;
    if (range === undefined) throw new RuntimeError('network', 'the node has no podCIDR yet');
    for (let tries = range.last - range.first + 1; tries > 0; tries--) {
      const value = this.#next;
      this.#next = value === range.last ? range.first : value + 1;
      if (this.#inUse.has(value)) continue;
      this.#inUse.add(value);
      this.#bySandbox.set(podSandboxId, value);
      return { ip: ipv4Text(value) };
    }
    throw new RuntimeError('network', 'no IP addresses available in the podCIDR');
  }

  async tearDownPod(podSandboxId: string): Promise<void> {
    const value = this.#bySandbox.get(podSandboxId);
    if (value === undefined) return;
    this.#bySandbox.delete(podSandboxId);
    this.#inUse.delete(value);
  }
}
