/** Checks for pod features that only some container runtimes support, with upstream's error messages. */
import type { Pod } from '@naru/api';
import type { RuntimeFeatures, RuntimeHandler } from '../runtime-service.ts';
import type { Refusal } from './admit.ts';
import { specOf } from './pod-spec.ts';

/** Whether a runtime handler supports a feature. */
export function handlerSupports(
  { handlers }: RuntimeFeatures,
  handler: string,
  feature: keyof RuntimeHandler['features'],
): boolean {
  return handlers.find(({ name }) => name === handler)?.features[feature] === true;
}

/** The error message if a pod needs a user namespace that the handler does not support; otherwise undefined. */
export function userNamespaceProblem(pod: Pod, features: RuntimeFeatures, handler: string): string | undefined {
  if (specOf(pod).hostUsers !== false || handlerSupports(features, handler, 'userNamespaces')) return undefined;
  const who = handler === '' ? 'runtime' : `RuntimeClass handler ${JSON.stringify(handler)}`;
  const problem = `can't set \`spec.hostUsers: false\`, ${who} does not support user namespaces`;
  const isKnown = features.handlers.length === 0 || features.handlers.some(({ name }) => name === handler);
  return isKnown ? problem : `${problem}: the handler ${JSON.stringify(handler)} is not known`;
}

/** Rejects supplementalGroupsPolicy Strict if the runtime lacks support, since it would silently add the image's groups. */
export function refuseGroupsPolicy(pod: Pod, features: RuntimeFeatures): Refusal | undefined {
  const policy = specOf(pod).securityContext?.supplementalGroupsPolicy;
  if (policy !== 'Strict' || features.supplementalGroupsPolicy === true) return undefined;
  const message = 'SupplementalGroupsPolicy=Strict is not supported in this node';
  return { reason: 'SupplementalGroupsPolicyNotSupported', message };
}

type VolumeMount = NonNullable<NonNullable<Pod['spec']>['containers'][number]['volumeMounts']>[number];

/**
 * Resolves a mount's recursiveReadOnly mode. Only read-only mounts without propagation can be recursively read-only.
 * @throws Error if the requested mode is invalid for the mount, or is Enabled but unsupported
 */
export function isRecursivelyReadOnly(
  { name, readOnly, mountPropagation = 'None', recursiveReadOnly = 'Disabled' }: VolumeMount,
  { isSupported }: { readonly isSupported: boolean },
): boolean {
  if (recursiveReadOnly === 'Disabled') return false;
  const refuse = (why: string): Error =>
    new Error(
      `failed to resolve recursive read-only mode: volume ${JSON.stringify(name)} requested recursive read-only mode, but it is not ${why}`,
    );
  if (readOnly !== true) throw refuse('read-only');
  if (mountPropagation !== 'None') throw refuse(`compatible with propagation ${JSON.stringify(mountPropagation)}`);
  if (recursiveReadOnly === 'Enabled' && !isSupported) throw refuse('supported by the runtime');
  return isSupported;
}
