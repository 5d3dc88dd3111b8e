import type { Pod, Stored } from '@naru/api';

/** A pod that runs and is ready, unless the facts say otherwise. */
export function pod(
  name: string,
  facts: { ready?: boolean; phase?: string; labels?: Record<string, string>; node?: string; deleting?: boolean } = {},
): Stored<Pod> {
  const { ready = true, phase = 'Running', labels = {}, node, deleting = false } = facts;
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: {
      name,
      uid: name,
      namespace: 'default',
      labels,
      ...(deleting ? { deletionTimestamp: '2026-01-01T00:00:00Z' } : {}),
    },
    spec: { containers: [], ...(node === undefined ? {} : { nodeName: node }) },
    status: {
      phase,
      conditions: [{ type: 'Ready', status: ready ? 'True' : 'False', lastTransitionTime: '2026-01-01T00:00:00Z' }],
    },
  };
}
