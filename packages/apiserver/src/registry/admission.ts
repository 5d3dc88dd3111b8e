import type { Resource, UnstructuredObject } from '@naru/api';
import type { UserInfo } from '../authentication/authenticator.ts';
import type { StoredObjects } from '../cache/stored-objects.ts';

type AdmissionOperation = 'CREATE' | 'UPDATE' | 'DELETE' | 'CONNECT';

/** The versions in which a resource is served, and how its objects come from one to another. */
export interface EquivalentResources {
  readonly resources: readonly Resource[];
  /** The argument is not changed. @throws StatusError. */
  convert(object: UnstructuredObject, to: Resource): Promise<UnstructuredObject>;
}

export interface AdmissionAttributes {
  readonly operation: AdmissionOperation;
  readonly resource: Resource;
  /** As the client names the resource, where the objects are in another version. */
  readonly requestResource?: Resource;
  /** Undefined: there is one version. */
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
}

/** Mutating plugins have `admit`, validating ones `validate`; all admits run before all validates. They refuse with a StatusError. */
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
