/** The ResourceClaims of a pod, and their state. */
import { isControlledBy, resolveResourceClaim, type Pod, type ResourceClaim, type Stored } from '@naru/api';
import type { DeviceSnapshot } from '../framework/plugin.ts';
import { deviceId } from './pool.ts';

export type Claim = Stored<ResourceClaim>;

/** The pod's distinct claims, or the reason why one of them cannot be used. */
export function claimsOf(pod: Stored<Pod>, snapshot: DeviceSnapshot): readonly Claim[] | string {
  const { namespace = '', name: podName } = pod.metadata;
  const claims = new Set<Claim>();
  for (const entry of pod.spec?.resourceClaims ?? []) {
    const resolved = resolveResourceClaim(pod, entry);
    if (resolved === undefined) return `pod "${namespace}/${podName}": ResourceClaim not created yet`;
    const { resourceClaimName: name } = resolved;
    if (name === undefined) continue;
    const claim = snapshot.claim(namespace, name);
    if (claim === undefined) return `could not find ResourceClaim "${namespace}/${name}"`;
    if (claim.metadata.deletionTimestamp !== undefined) return `resourceclaim "${name}" is being deleted`;
    if (entry.resourceClaimName === undefined && !isControlledBy(claim, pod))
      return `ResourceClaim ${namespace}/${name} was not created for pod ${namespace}/${podName} (pod is not owner)`;
    claims.add(claim);
  }
  return [...claims];
}

export function isReservedFor({ status }: Claim, pod: Stored<Pod>): boolean {
  return status?.reservedFor?.some(({ uid }) => uid === pod.metadata.uid) ?? false;
}

/** Whether the drivers have met the binding conditions of the claim's devices, which they must do within `timeoutMs`. */
export function bindingStateOf(
  { status }: Claim,
  { nowMs, timeoutMs }: { readonly nowMs: number; readonly timeoutMs: number },
): 'ready' | 'waiting' | 'failed' | 'timed out' {
  let isReady = true;
  for (const result of status?.allocation?.devices?.results ?? []) {
    const reported = status?.devices?.find(
      (each) => deviceId(each) === deviceId(result) && each.shareID === result.shareID,
    );
    const isTrue = (type: string): boolean =>
      reported?.conditions?.some((each) => each.type === type && each.status === 'True') ?? false;
    if (result.bindingFailureConditions?.some(isTrue) === true) return 'failed';
    isReady &&= result.bindingConditions?.every(isTrue) ?? true;
  }
  if (isReady) return 'ready';
  return nowMs - Date.parse(status?.allocation?.allocationTimestamp ?? '') >= timeoutMs ? 'timed out' : 'waiting';
}
