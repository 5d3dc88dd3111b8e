import { claimReferencesOf, namespaceOf, type Pod } from '@naru/api';

export const BY_CLAIM = 'claim';

/** Keys of the claims that a pod uses. */
export function claimKeysOf(pod: Pod): readonly string[] {
  return claimReferencesOf(pod).map(({ claimName }) => `${namespaceOf(pod)}/${claimName}`);
}

/** Indexes pods by the keys of the PVCs that they use. */
export const claimIndex = { [BY_CLAIM]: claimKeysOf } as const;
