import type { Deployment } from './object.ts';

/** Whether the rollout is complete: all replicas are updated and available, and no old ones remain. */
export function isDeploymentComplete({ metadata, spec }: Deployment, status: Deployment['status']): boolean {
  const { updatedReplicas = 0, replicas = 0, availableReplicas = 0, observedGeneration = 0 } = status ?? {};
  return (
    [updatedReplicas, replicas, availableReplicas].every((each) => each === (spec?.replicas ?? 1)) &&
    observedGeneration >= (metadata.generation ?? 0)
  );
}
