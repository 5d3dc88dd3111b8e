import { featuresToRun, undeclaredBy } from '@naru/api';
import { unresolvable, type Plugin } from '../framework/plugin.ts';

/** Rejects the nodes that do not declare a feature that the pod needs. */
export const nodeDeclaredFeatures: Plugin<readonly string[]> = {
  name: 'NodeDeclaredFeatures',
  events: [{ kind: 'NodeAdd' }, { kind: 'NodeUpdate' }],
  preFilter({ pod }) {
    const needed = featuresToRun(pod.spec ?? { containers: [] });
    return needed.length === 0 ? { kind: 'skip' } : { kind: 'filter', state: needed };
  },
  filter: (_pod, { node }, needed) =>
    undeclaredBy(node, needed).length === 0 ? undefined : unresolvable("node(s) didn't match Pod's required features"),
};
