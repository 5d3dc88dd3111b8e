/** The pods/binding subresource assigns an unbound pod to a node. */
import {
  fieldRequired,
  fieldNotSupported,
  formatFieldError,
  formatTime,
  newConflict,
  newUnknownError,
  pushAll,
  setCondition,
  type ConditionLike,
  type FieldError,
  type UnstructuredObject,
} from '@naru/api';
import { dnsSubdomain, validateAnnotations, validateLabels } from '@naru/api/rules';
import { checkPreconditions, type GenericRegistry, type WrittenObject } from './generic-registry.ts';
import type { RequestContext } from '../request/request-context.ts';

interface Binding {
  target?: { kind?: string; name?: string };
}

/** Conflict errors name the subresource rather than the pod resource. */
const bindings = { group: '', resource: 'pods/binding' };

interface BoundPod {
  spec: { nodeName?: string; schedulingGates?: readonly unknown[] };
  status?: { conditions?: readonly ConditionLike[]; nominatedNodeName?: string };
}

/** @throws StatusError Conflict if the pod is already bound, gated or terminating; 500 if the binding is invalid. */
export async function bindPod(
  pods: GenericRegistry,
  name: string,
  binding: UnstructuredObject,
  context: RequestContext,
): Promise<WrittenObject> {
  const { target } = binding as Binding;
  const node = target?.name ?? '';
  const errors: FieldError[] = [];
  const kind = target?.kind ?? '';
  if (kind !== '' && kind !== 'Node') errors.push(fieldNotSupported('target.kind', kind, ['Node', '<empty>']));
  if (node === '') errors.push(fieldRequired('target.name'));
  else pushAll(errors, dnsSubdomain('target.name', node));
  // They are copied to the pod.
  pushAll(errors, validateLabels(binding.metadata.labels, 'metadata.labels'));
  pushAll(errors, validateAnnotations(binding.metadata.annotations, 'metadata.annotations'));
  // Upstream reports an invalid binding as an internal server error.
  const texts = errors.map(formatFieldError);
  if (texts.length > 0) throw newUnknownError(texts.length === 1 ? (texts[0] ?? '') : `[${texts.join(', ')}]`);
  return await pods.guaranteedUpdate(context.namespace, name, context, async (old) => {
    const object = { ...old, metadata: { ...old.metadata } };
    checkPreconditions(pods.resource, object, binding.metadata.uid, binding.metadata.resourceVersion);
    const pod = object as unknown as BoundPod;
    if (object.metadata.deletionTimestamp !== undefined)
      throw newConflict(bindings, name, `pod ${name} is being deleted, cannot be assigned to a host`);
    if ((pod.spec.nodeName ?? '') !== '')
      throw newConflict(bindings, name, `pod ${name} is already assigned to node ${JSON.stringify(pod.spec.nodeName)}`);
    if ((pod.spec.schedulingGates ?? []).length > 0)
      throw newConflict(bindings, name, `pod ${name} has non-empty .spec.schedulingGates`);
    const attributes = pods.attributes('CREATE', 'binding', binding, old, context);
    await pods.admit(attributes);
    await pods.validateAdmission(attributes);
    pod.spec = { ...pod.spec, nodeName: node };
    const { annotations, labels } = binding.metadata;
    if (annotations !== undefined) object.metadata.annotations = { ...object.metadata.annotations, ...annotations };
    if (labels !== undefined) object.metadata.labels = { ...object.metadata.labels, ...labels };
    const scheduled = { type: 'PodScheduled', status: 'True' };
    const now = formatTime(context.nowMs);
    // Binding clears `nominatedNodeName`, whichever node it named.
    const { nominatedNodeName: _nominatedNodeName, ...status } = pod.status ?? {};
    pod.status = { ...status, conditions: setCondition(withoutReason(pod.status?.conditions), scheduled, now) };
    return { object };
  });
}

/** Clears the PodScheduled condition's reason and message, which an earlier scheduling failure may have set. */
function withoutReason(conditions: readonly ConditionLike[] | undefined): readonly ConditionLike[] {
  return (conditions ?? []).map((each) => {
    if (each.type !== 'PodScheduled') return each;
    const { reason: _reason, message: _message, ...rest } = each;
    return rest;
  });
}
