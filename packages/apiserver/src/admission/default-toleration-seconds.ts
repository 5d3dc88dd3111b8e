import { wellKnownTaints, type Pod, type Toleration } from '@naru/api';
import type { AdmissionPlugin } from '../registry/admission.ts';
import { isResource } from './refusal.ts';

const DEFAULT_TOLERATION_SECONDS = 300;
const taints = [wellKnownTaints.notReady, wellKnownTaints.unreachable];

/** Adds five-minute tolerations for the not-ready and unreachable taints to pods that do not tolerate them already. */
export const defaultTolerationSeconds: AdmissionPlugin = {
  name: 'DefaultTolerationSeconds',
  handles: (operation, resource, subresource) =>
    (operation === 'CREATE' || operation === 'UPDATE') && subresource === '' && isResource(resource, '', 'pods'),
  admit({ object }) {
    const spec = (object as Pod | undefined)?.spec;
    if (spec === undefined) return;
    const tolerations: readonly Toleration[] = spec.tolerations ?? [];
    const missing = taints.filter((taint) => !tolerations.some((each) => tolerates(each, taint)));
    if (missing.length === 0) return;
    spec.tolerations = [
      ...tolerations,
      ...missing.map((key) => ({
        key,
        operator: 'Exists',
        effect: 'NoExecute',
        tolerationSeconds: DEFAULT_TOLERATION_SECONDS,
      })),
    ];
  },
};

function tolerates({ key = '', effect = '' }: Toleration, taint: string): boolean {
  return (key === taint || key === '') && (effect === 'NoExecute' || effect === '');
}
