/** Updates managedFields for writes other than server-side apply. */
import { formatTime, isStatusError, trackUpdate, type UnstructuredObject } from '@naru/api';
import { runWithConversion, type KindVersions } from './kind-versions.ts';
import type { RequestContext } from '../request/request-context.ts';
import { copyFields } from './strategies/copy-fields.ts';

interface TrackedWrite {
  /** Undefined for a create. */
  readonly old: UnstructuredObject | undefined;
  readonly versions: KindVersions;
  /** Fields that the write cannot set. */
  readonly resetFields: readonly string[];
}

/**
 * Makes the client the manager of the fields that it changed, including defaulted ones. Later changes by admission or strategies
 * have no manager. As upstream, binding and deletion are not tracked.
 */
export async function trackFields(
  object: UnstructuredObject,
  { old, versions, resetFields }: TrackedWrite,
  { fieldManager, nowMs }: Pick<RequestContext, 'fieldManager' | 'nowMs'>,
): Promise<void> {
  // Copy the metadata, because the new object may share it with the old one.
  object.metadata = { ...object.metadata };
  if (fieldManager === undefined) copyFields(object.metadata, old?.metadata ?? {}, 'managedFields');
  else if (!fieldManager.applies) {
    const { name: manager, subresource, replicasPath, apiVersion = object.apiVersion } = fieldManager;
    const modelOf: KindVersions['modelOf'] = (version) => versions.modelOf(version);
    const owner = { manager, subresource, apiVersion, modelOf, resetFields, replicasPath, now: formatTime(nowMs) };
    try {
      await runWithConversion(trackUpdate(object, old, owner), versions);
    } catch (error) {
      if (!isStatusError(error)) throw error;
      // Only field tracking needs the conversion that failed, so drop managedFields rather than fail the update.
      delete object.metadata.managedFields;
    }
  }
}
