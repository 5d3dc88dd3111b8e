import type { Clock } from '@naru/component';
import type { PodCgroups } from '../../pod/pod-cgroups.ts';
import type { RuntimeParts } from '../runtime-parts.ts';

/** Adds the features that depend on the node's cgroups to a CRI runtime's parts. */
export function withCgroups(parts: RuntimeParts, cgroups: PodCgroups, clock: Clock): RuntimeParts {
  const { usage, eviction } = parts;
  // Without cgroups, a runtime reports the usage of its own cgroup for every container.
  if (!cgroups.areEnabled) return { ...parts, usage: { ...usage, sampleContainers: async () => () => undefined } };
  return {
    ...parts,
    ...(eviction && {
      eviction: {
        ...eviction,
        async observe() {
          const observations = await eviction.observe();
          const [ofMachine, ofPods] = [observations['memory.available'], cgroups.observeMemory()];
          if (ofPods === undefined || ofPods.available >= (ofMachine?.available ?? Infinity)) return observations;
          return { ...observations, 'memory.available': ofPods };
        },
      },
    }),
    start() {
      parts.start?.();
      cgroups.start(clock);
    },
  };
}
