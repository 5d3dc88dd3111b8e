import type { Resource, UnstructuredObject } from '@naru/api';
import type { UserInfo } from '../authentication/authenticator.ts';
import type { WaitTimer } from '../request/wait-timer.ts';
import type { StoredObjects } from '../cache/stored-objects.ts';

type AdmissionOperation = 'CREATE' | 'UPDATE' | 'DELETE' | 'CONNECT';

/** The versions of a resource, in any group, and the conversion between them. */
export interface EquivalentResources {
  readonly resources: readonly Resource[];
  /** Converts without mutating the argument. @throws StatusError. */
  convert(object: UnstructuredObject, to: Resource): Promise<UnstructuredObject>;
}

export interface AdmissionAttributes {
  readonly operation: AdmissionOperation;
  readonly resource: Resource;
  /** The resource that the client requested. Set if the objects may be in another version. */
  readonly requestResource?: Resource | undefined;
  /** Undefined if the resource has only one version. */
  readonly equivalents?: EquivalentResources | undefined;
  readonly subresource: string;
  readonly namespace: string;
  readonly name: string;
  readonly user: UserInfo;
  readonly dryRun: boolean;
  /** The new object; undefined for DELETE. `admit` may change it. */
  readonly object: UnstructuredObject | undefined;
  /** The stored object for UPDATE and DELETE. */
  readonly oldObject: UnstructuredObject | undefined;
  /** Options of the request (DeleteOptions and the like), where there are any. */
  readonly options?: unknown;
  warn(message: string): void;
  /** Adds to the annotations of the request's audit event. */
  annotate?(key: string, value: string): void;
  /** Measures the waits that the latency SLI excludes. */
  readonly waits?: WaitTimer | undefined;
}

/**
 * Mutating plugins implement `admit`, validating ones `validate`. All `admit` calls run first. Both reject with a StatusError.
 */
export interface AdmissionPlugin {
  readonly name: string;
  handles(operation: AdmissionOperation, resource: Resource, subresource: string): boolean;
  admit?(attributes: AdmissionAttributes, store: StoredObjects): Promise<void> | void;
  validate?(attributes: AdmissionAttributes, store: StoredObjects): Promise<void> | void;
}

/** The name from the request's path or, for a create, from the object. */
export function objectNameOf({ name, object }: Pick<AdmissionAttributes, 'name' | 'object'>): string {
  return name === '' ? (object?.metadata?.name ?? '') : name;
}

export function isNamespace({ group, resource }: Resource): boolean {
  return group === '' && resource === 'namespaces';
}

/** Whether the resource is a TokenReview, an access review or the like. None of them is stored. */
export function isReview({ group, stored }: Resource): boolean {
  return !stored && (group === 'authentication.k8s.io' || group === 'authorization.k8s.io');
}
