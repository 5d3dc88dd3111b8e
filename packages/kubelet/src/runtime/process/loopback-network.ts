import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { findOfFamily, splitDualStack } from '@naru/api';
import { RuntimeError } from '../../errors.ts';
import { PodAddresses } from '../pod-addresses.ts';
import type { PodNetwork } from '../../runtime-service.ts';

interface LoopbackNetworkOptions {
  /** The directory with one file per allocated IP. Each file is named for the IP and contains the sandbox's id. */
  readonly dir: string;
}

/**
 * Allocates IPs for process-runtime pods from the node's podCIDR, which lies in 127.0.0.0/8 and so needs no interface.
 * Reservations are stored on disk, like those of CNI's host-local plugin.
 */
export class LoopbackNetwork implements PodNetwork {
  readonly #dir: string;
  readonly #bySandbox = new Map<string, string>();
  readonly #inUse = new Set<string>();
  #range: PodAddresses | undefined;

  constructor(options: LoopbackNetworkOptions) {
    this.#dir = options.dir;
    mkdirSync(this.#dir, { recursive: true });
    for (const ip of readdirSync(this.#dir)) {
      const id = readFileSync(join(this.#dir, ip), 'latin1').trim();
      // The file is empty if the kubelet was killed between creating and writing it.
      if (id === '') rmSync(join(this.#dir, ip), { force: true });
      else {
        this.#inUse.add(ip);
        this.#bySandbox.set(id, ip);
      }
    }
  }

  /** Sets the range to allocate from, keeping existing allocations. @throws RuntimeError if the node has no usable IPv4 CIDR */
  setPodCIDR(podCIDR: string): void {
    this.#range = new PodAddresses(findOfFamily(splitDualStack(podCIDR), 'IPv4') ?? '');
  }

  notReadyReason(): string | undefined {
    return this.#range === undefined
      ? 'Kubenet does not have netConfig. This is most likely due to lack of PodCIDR'
      : undefined;
  }

  async setUpPod(podSandboxId: string): Promise<{ readonly ip: string }> {
    const given = this.#bySandbox.get(podSandboxId);
    if (given !== undefined) return { ip: given };
    if (this.#range === undefined) throw new RuntimeError('network', 'the node has no podCIDR yet');
    const ip = this.#range.next(this.#inUse);
    this.reserve(podSandboxId, ip);
    return { ip };
  }

  /**
   * Reserves an IP for a sandbox, unless it is already reserved. No fsync: the files are rebuilt from the sandboxes at each
   * start.
   */
  reserve(podSandboxId: string, ip: string): void {
    if (this.#inUse.has(ip)) return;
    writeFileSync(join(this.#dir, ip), podSandboxId, { mode: 0o600, flag: 'wx' });
    this.#inUse.add(ip);
    this.#bySandbox.set(podSandboxId, ip);
  }

  async tearDownPod(podSandboxId: string): Promise<void> {
    const ip = this.#bySandbox.get(podSandboxId);
    if (ip !== undefined) this.#release(podSandboxId, ip);
  }

  /** Releases the IPs of all other sandboxes, which a crash may have leaked. */
  releaseAllBut(podSandboxIds: ReadonlySet<string>): void {
    for (const [id, ip] of this.#bySandbox) if (!podSandboxIds.has(id)) this.#release(id, ip);
  }

  #release(podSandboxId: string, ip: string): void {
    rmSync(join(this.#dir, ip), { force: true });
    this.#bySandbox.delete(podSandboxId);
    this.#inUse.delete(ip);
  }
}
