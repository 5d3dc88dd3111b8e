/** Rollbacks that an annotation requests. It replaced `spec.rollbackTo` of extensions/v1beta1. */
import type { Deployment, Named, ReplicaSet, Stored } from '@naru/api';
import { equalIgnoreHash, notCopied, parseRevision, revisionOf, ROLLBACK_TO, withoutHash } from './revision.ts';

export interface Rollback {
  /** The Deployment to write, without the request. */
  readonly deployment: Stored<Deployment>;
  readonly event: { readonly type: 'Normal' | 'Warning'; readonly reason: string; readonly message: string };
}

/** The requested revision. 0 stands for the previous one. */
export function rollbackRevisionOf({ metadata }: Deployment): bigint | undefined {
  return parseRevision(metadata.annotations?.[ROLLBACK_TO] ?? '');
}

export function planRollback(
  deployment: Stored<Deployment>,
  all: readonly Named<ReplicaSet>[],
  requested: bigint,
): Rollback {
  const { metadata, spec } = deployment;
  const { [ROLLBACK_TO]: _request, ...annotations } = metadata.annotations ?? {};
  const refuse = (reason: string, message: string): Rollback => ({
    deployment: { ...deployment, metadata: { ...metadata, annotations } },
    event: { type: 'Warning', reason, message },
  });
  const revisions = all.map(revisionOf);
  const revision = requested === 0n ? (revisions.toSorted((a, b) => Number(b - a))[1] ?? 0n) : requested;
  if (revision === 0n) return refuse('DeploymentRollbackRevisionNotFound', 'Unable to find last revision.');
  const target = all[revisions.indexOf(revision)];
  const template = target?.spec?.template;
  if (target === undefined || template === undefined || spec === undefined)
    return refuse('DeploymentRollbackRevisionNotFound', 'Unable to find the revision to rollback to.');
  if (equalIgnoreHash(template, spec.template)) {
    const message = `The rollback revision contains the same template as current deployment "${metadata.name}"`;
    return refuse('DeploymentRollbackTemplateUnchanged', message);
  }
  const restored = Object.fromEntries([
    ...Object.entries(annotations).filter(([name]) => notCopied.has(name)),
    ...Object.entries(target.metadata.annotations ?? {}).filter(([name]) => !notCopied.has(name)),
  ]);
  const message = `Rolled back deployment "${metadata.name}" to revision ${revision}`;
  return {
    deployment: {
      ...deployment,
      metadata: { ...metadata, annotations: restored },
      spec: { ...spec, template: withoutHash(template) },
    },
    event: { type: 'Normal', reason: 'DeploymentRollback', message },
  };
}
