import { withoutUpstream } from '../../test/interop/upstream-programs.ts';
import { ApiSystem } from '../apiserver/api-system.ts';
import { NAMESPACE } from '../apiserver/objects.ts';
import type { Bench } from '../bench.ts';
import { compareSides, none } from '../compare.ts';
import { print } from '../machine.ts';
import type { Row } from '../row.ts';
import { bindAll } from './bindings.ts';
import { nodes, pods, type PodKind } from './objects.ts';

interface Effort {
  readonly pods: number;
  readonly rounds: number;
}

const full: Effort = { pods: 3000, rounds: 3 };
const quick: Effort = { pods: 1000, rounds: 1 };

const AIM = 5;
const musts: Readonly<Record<PodKind, number>> = { plain: 3, spreading: 4.5, affinity: 4.3 };
const kinds = Object.keys(musts) as readonly PodKind[];
const sizes = [1000, 5000] as const;

const nameOf = (kind: PodKind, size: number): string => `${kind}-${size}`;
const names = sizes.flatMap((size) => kinds.map((kind) => nameOf(kind, size)));

const usage = `usage: npm run bench -- scheduler [--quick] [--only NAME[,NAME…]]

Compares naru's scheduler with kube-scheduler 1.34 on naru's API server, with Node objects that have no kubelet.
NAME: ${names.join(', ')}
--quick: fewer pods, and one round; the figures vary more.
`;

async function measureKind(system: ApiSystem, kind: PodKind, size: number, effort: Effort): Promise<readonly Row[]> {
  const path = `/api/v1/namespaces/${NAMESPACE}/pods`;
  const figures = await compareSides(effort.rounds, async (side) => {
    await system.createAll(path, pods(kind, effort.pods));
    const result = await bindAll(system, side, effort.pods);
    await system.call('DELETE', path, { gracePeriodSeconds: 0 });
    return result;
  });
  return [
    {
      work: `schedule pods, ${kind}, ${size.toLocaleString('en')} nodes`,
      unit: '/s',
      ...(figures['perSecond'] ?? none),
      must: { kind: 'at least', ratio: musts[kind] },
      aim: { kind: 'at least', ratio: AIM },
    },
    { work: '  scheduler CPU', unit: 'µs/pod', ...(figures['cpuMicros'] ?? none) },
    { work: '  API server CPU', unit: 'µs/pod', ...(figures['apiserverCpuMicros'] ?? none) },
  ];
}

/** Our scheduler beside kube-scheduler on this machine. */
export const schedulerBench: Bench = {
  names,
  usage,
  sides: { ours: 'naru', theirs: 'kube-scheduler' },
  async measure({ quick: isQuick, only }, rows) {
    if (withoutUpstream !== false) throw new Error(withoutUpstream);
    const effort = isQuick ? quick : full;
    for (const size of sizes) {
      const chosen = kinds.filter((kind) => only.includes(nameOf(kind, size)));
      if (chosen.length === 0) continue;
      await using system = await ApiSystem.start('ours');
      await system.createAll('/api/v1/nodes', nodes(size));
      for (const kind of chosen) {
        print(`measuring ${nameOf(kind, size)}`);
        rows.push(...(await measureKind(system, kind, size, effort)));
      }
    }
  },
};
