/** Strategies of the `pods/ephemeralcontainers` and `pods/resize` subresources. */
import {
  cloneJson,
  fieldForbidden,
  fieldInvalid,
  isMirrorPod,
  podQosClass,
  pushAll,
  semanticDeepEqual,
  type Container,
  type FieldError,
  type Pod,
  type PodSpec,
  type UnstructuredObject,
} from '@naru/api';
import { validatePod } from '@naru/api/rules';
import type { SubresourceStrategy } from '../../strategy.ts';
import { withoutOldErrors } from '../../old-errors.ts';
import { copyFields } from '../copy-fields.ts';

const specOf = (object: UnstructuredObject): PodSpec => (object as Pod).spec ?? { containers: [] };

/** Resets the pod to `old`, except for its managedFields. Returns the spec that the client sent. */
function resetToOld(object: UnstructuredObject, old: UnstructuredObject): PodSpec {
  const given = specOf(object);
  const pod = object as Pod;
  pod.spec = cloneJson(specOf(old));
  const { status } = old as Pod;
  if (status === undefined) delete pod.status;
  else pod.status = cloneJson(status);
  pod.metadata = { ...cloneJson(old.metadata), ...managedFieldsOf(object) };
  return given;
}

function managedFieldsOf({ metadata: { managedFields } }: UnstructuredObject): Pick<Pod['metadata'], 'managedFields'> {
  return managedFields === undefined ? {} : { managedFields };
}

const newErrors = (object: UnstructuredObject, old: UnstructuredObject): FieldError[] =>
  withoutOldErrors(validatePod(object), () => validatePod(old));

export const ephemeralContainersStrategy: SubresourceStrategy = {
  prepareForUpdate(object, old) {
    const given = resetToOld(object, old);
    copyFields(specOf(object), given, 'ephemeralContainers');
  },
  validateUpdate(object, old) {
    if (isMirrorPod(old)) return [fieldForbidden('', 'static pods do not support ephemeral containers')];
    const path = 'spec.ephemeralContainers';
    const spec = specOf(object);
    const errors = newErrors(object, old);
    const now = new Map((spec.ephemeralContainers ?? []).map((each) => [each.name, each]));
    for (const before of specOf(old).ephemeralContainers ?? []) {
      const after = now.get(before.name);
      const name = JSON.stringify(before.name);
      if (after === undefined)
        errors.push(fieldForbidden(path, `existing ephemeral containers ${name} may not be removed\n`));
      else if (!semanticDeepEqual(before, after))
        errors.push(fieldForbidden(path, `existing ephemeral containers ${name} may not be changed\n`));
    }
    return errors;
  },
};

const resizable: ReadonlySet<string> = new Set(['cpu', 'memory']);
const containerFields = ['containers', 'initContainers'] as const;

export const resizeStrategy: SubresourceStrategy = {
  prepareForUpdate(object, old) {
    const given = resetToOld(object, old);
    const spec = specOf(object);
    copyFields(spec, given, 'resources');
    for (const field of containerFields) {
      const wanted = given[field] ?? [];
      // If containers were added, removed or reordered, keep the client's list so that validation rejects it.
      if (namesOf(wanted) !== namesOf(spec[field])) Object.assign(spec, { [field]: wanted });
      else for (const [i, container] of (spec[field] ?? []).entries()) resizeContainer(container, wanted[i]);
    }
  },
  validateUpdate(object, old) {
    const [spec, before] = [specOf(object), specOf(old)];
    if (isMirrorPod(old)) return [fieldForbidden('', 'static pods cannot be resized')];
    if (before.os?.name === 'windows') return [fieldForbidden('', 'windows pods cannot be resized')];
    const errors = newErrors(object, old);
    if (podQosClass(spec) !== podQosClass(before))
      errors.push(fieldInvalid('spec', podQosClass(before), 'Pod QOS Class may not change as a result of resizing'));
    if (!isResizeSupported(old)) errors.push(fieldForbidden('spec', 'Pod running on node without support for resize'));
    const moved = containerFields.flatMap((field) => validateOrder(field, spec[field], before[field]));
    if (moved.length > 0) return [...errors, ...moved];
    pushAll(errors, validateResize('spec.resources', spec.resources, before.resources));
    for (const field of containerFields)
      for (const [i, { resources }] of (spec[field] ?? []).entries())
        pushAll(errors, validateResize(`spec.${field}[${i}].resources`, resources, before[field]?.[i]?.resources));
    return errors;
  },
};

const namesOf = (containers: readonly Container[] = []): string => JSON.stringify(containers.map(({ name }) => name));

/** A kubelet that can resize reports its running containers' resources. A status may omit them for a container that has none. */
function isResizeSupported({ spec, status }: Pod): boolean {
  const sized = spec?.containers.filter(({ resources }) => resources?.requests !== undefined) ?? [];
  const names = new Set(sized.map(({ name }) => name));
  const running = status?.containerStatuses?.find(({ name, state }) => state?.running !== undefined && names.has(name));
  return running === undefined || running.resources !== undefined;
}

function validateOrder(
  field: string,
  containers: readonly Container[] = [],
  old: readonly Container[] = [],
): FieldError[] {
  if (containers.length !== old.length)
    return [fieldForbidden(`spec.${field}`, `${field} may not be added or removed on resize`)];
  return containers.flatMap(({ name }, i) =>
    name === old[i]?.name
      ? []
      : [fieldForbidden(`spec.${field}[${i}].name`, `${field} may not be renamed or reordered on resize`)],
  );
}

function resizeContainer(container: Container, wanted: Container | undefined): void {
  if (wanted !== undefined) copyFields(container, wanted, 'resources', 'resizePolicy');
}

type Resources = NonNullable<Container['resources']>;

/** Validates the resource changes of a container or pod. Only CPU and memory can change, and nothing can be removed. */
function validateResize(path: string, resources: Resources = {}, old: Resources = {}): FieldError[] {
  const errors: FieldError[] = [];
  let isImmutableChanged = !semanticDeepEqual(resources.claims ?? [], old.claims ?? []);
  for (const part of ['requests', 'limits'] as const) {
    const [now = {}, before = {}] = [resources[part], old[part]];
    const changed = Object.keys({ ...now, ...before }).filter((name) => now[name] !== before[name]);
    if (changed.some((name) => !resizable.has(name))) isImmutableChanged = true;
    if (changed.some((name) => now[name] === undefined))
      errors.push(fieldForbidden(`${path}.${part}`, `resource ${part} cannot be removed`));
  }
  if (isImmutableChanged) errors.push(fieldForbidden('spec', 'only cpu and memory resources are mutable'));
  return errors;
}
