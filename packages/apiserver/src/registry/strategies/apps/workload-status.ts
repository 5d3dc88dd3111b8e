/** Validates the status of the workload kinds. */
import { fieldInvalid, type FieldError, type UnstructuredObject } from '@naru/api';
import { nonNegative } from '@naru/api/rules';
import { statusOf } from '../spec-of.ts';

type Counts = Readonly<Record<string, number>>;

/** Counts of pods that are also counted in `replicas`. */
const subsetsOfReplicas = [
  'fullyLabeledReplicas',
  'currentReplicas',
  'updatedReplicas',
  'readyReplicas',
  'availableReplicas',
];

/** Apart from conditions and revision names, these statuses consist of counts, so the same rules fit every kind. */
export function validateWorkloadStatus(object: UnstructuredObject, old: UnstructuredObject): FieldError[] {
  const status = statusOf<Counts>(object);
  const { replicas = 0, readyReplicas = 0, availableReplicas = 0, collisionCount } = status;
  const errors = Object.entries(status).flatMap(([field, value]) =>
    typeof value === 'number' ? nonNegative(`status.${field}`, value) : [],
  );
  for (const field of subsetsOfReplicas) {
    const count = status[field];
    if (count !== undefined && count > replicas)
      errors.push(fieldInvalid(`status.${field}`, count, 'cannot be greater than status.replicas'));
  }
  if (availableReplicas > readyReplicas) {
    const ready = object.kind === 'StatefulSet' ? 'status.readyReplicas' : 'readyReplicas';
    errors.push(fieldInvalid('status.availableReplicas', availableReplicas, `cannot be greater than ${ready}`));
  }
  const before = statusOf<Counts>(old)['collisionCount'];
  if (before !== undefined && (collisionCount === undefined || collisionCount < before))
    errors.push(fieldInvalid('status.collisionCount', collisionCount ?? 0, 'cannot be decremented'));
  return errors;
}
