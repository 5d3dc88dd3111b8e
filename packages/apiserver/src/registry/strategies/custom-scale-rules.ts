/** Validates the fields of a custom resource that its scale subresource reads, whatever its schema says about them. */
import { fieldInvalid, formatGoValue, goTypeName, isJsonObject, type FieldError, type Model } from '@naru/api';

export type ScalePaths = Model<'V1CustomResourceSubresourceScale'>;

const REPLICAS_MAX = 2 ** 31 - 1;

/** A status update does not check the desired replicas. */
export function scaleErrors(
  object: unknown,
  paths: ScalePaths,
  { isStatus }: { readonly isStatus: boolean },
): FieldError[] {
  const { specReplicasPath, statusReplicasPath, labelSelectorPath = '' } = paths;
  const errors = [...(isStatus ? [] : [specReplicasPath]), statusReplicasPath].flatMap((path) =>
    replicasErrors(valueAt(object, path), path),
  );
  const selector = labelSelectorPath === '' ? undefined : valueAt(object, labelSelectorPath);
  if (selector !== undefined && typeof selector !== 'string')
    errors.push(fieldInvalid(labelSelectorPath, '', accessorError(labelSelectorPath, selector, 'string')));
  return errors;
}

/** The value at a scale path, which consists of field names separated by dots. */
export function valueAt(object: unknown, path: string): unknown {
  const step = (value: unknown, name: string): unknown =>
    isJsonObject(value) && Object.hasOwn(value, name) ? value[name] : undefined;
  return path.split('.').slice(1).reduce(step, object);
}

function replicasErrors(replicas: unknown, path: string): FieldError[] {
  if (replicas === undefined) return [];
  if (goTypeName(replicas) !== 'int64') return [fieldInvalid(path, 0, accessorError(path, replicas, 'int64'))];
  if (Number(replicas) < 0) return [fieldInvalid(path, replicas, 'should be a non-negative integer')];
  return Number(replicas) > REPLICAS_MAX
    ? [fieldInvalid(path, replicas, `should be less than or equal to ${REPLICAS_MAX}`)]
    : [];
}

function accessorError(path: string, value: unknown, expected: string): string {
  return `${path} accessor error: ${formatGoValue(value)} is of the type ${goTypeName(value)}, expected ${expected}`;
}
