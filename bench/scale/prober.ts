import { configMaps } from '@naru/api';
import type { Client } from '@naru/client';
import { configMapOf } from './workloads.ts';

/** The probes take turns among this many ConfigMaps, so that slow writes do not conflict. */
const OBJECTS = 32;
const namespace = 'default';
const nameOf = (probe: number): string => `probe-${probe % OBJECTS}`;

export interface Probe {
  readonly endMs: number;
  readonly latencyMs: number;
  readonly succeeded: boolean;
}

/** Sends a write and a single read at a fixed rate, without waiting for earlier ones. */
export class Prober {
  readonly writes: Probe[] = [];
  readonly reads: Probe[] = [];
  readonly #client: Client;
  readonly #intervalMs: number;

  constructor(client: Client, intervalMs: number) {
    this.#client = client;
    this.#intervalMs = intervalMs;
  }

  static async createObjects(client: Client): Promise<void> {
    for (let i = 0; i < OBJECTS; i++) await client.create(configMaps, configMapOf({ namespace, name: nameOf(i) }));
  }

  /** Probes while `work` runs, and then waits for the probes in flight. */
  async during(work: () => Promise<void>): Promise<void> {
    const sent: Promise<void>[] = [];
    const timer = setInterval(() => {
      const name = nameOf(sent.length / 2);
      const patch = { data: { sentMs: String(performance.now()) } };
      sent.push(
        record(this.writes, this.#client.patch(configMaps, name, 'merge', patch, { namespace })),
        record(this.reads, this.#client.get(configMaps, name, { namespace })),
      );
    }, this.#intervalMs);
    try {
      await work();
    } finally {
      clearInterval(timer);
      await Promise.all(sent);
    }
  }
}

async function record(probes: Probe[], request: Promise<unknown>): Promise<void> {
  const startMs = performance.now();
  const succeeded = await request.then(
    () => true,
    () => false,
  );
  const endMs = performance.now();
  probes.push({ endMs, latencyMs: endMs - startMs, succeeded });
}
