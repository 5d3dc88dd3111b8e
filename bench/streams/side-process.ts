// Measures one side, on a machine of its own. Takes a `SideRequest` as its argument, and prints `SideFigures`, both in JSON.
import type { Side } from '../compare.ts';
import { median, print } from '../machine.ts';
import { startContainerNode } from './container-node.ts';
import { StreamClient, streamWork } from './stream-work.ts';

export interface SideRequest {
  readonly side: Side;
  readonly names: readonly string[];
  readonly rounds: number;
  readonly address: string;
  readonly busybox: string;
  readonly kubectl: string;
}

/** Milliseconds for one run. */
export type Cost = Readonly<Record<'wait' | 'apiserver' | 'kubelet', number>>;

/** By the work's title. */
export type SideFigures = Readonly<Record<string, Cost>>;

const request = JSON.parse(process.argv[2] ?? '') as SideRequest;
await using node = await startContainerNode(request.side, request);
const client = new StreamClient(node, request.kubectl);
await client.prepare();

const figures: Record<string, Cost> = {};
for (const { title, runs, run } of request.names.flatMap((name) => streamWork[name] ?? [])) {
  const before = await node.cpuSeconds();
  const waits: number[] = [];
  while (waits.length < request.rounds * runs) {
    const startedMs = performance.now();
    await run(client);
    waits.push(performance.now() - startedMs);
  }
  const after = await node.cpuSeconds();
  const used = (name: keyof typeof after): number => ((after[name] - before[name]) * 1000) / waits.length;
  figures[title] = { wait: median(waits), apiserver: used('apiserver'), kubelet: used('kubelet') };
}
print(JSON.stringify(figures));
