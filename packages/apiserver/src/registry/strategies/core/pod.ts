import {
  cloneJson,
  equalJson,
  fieldForbidden,
  fieldInvalid,
  isJsonObject,
  jsonKey,
  podQosClass,
  pushAll,
  semanticDeepEqual,
  setPodLevelDefaults,
  setPodSpecDefaults,
  type FieldError,
  type NodeSelectorTerm,
  type Pod,
  type PodSpec,
  type UnstructuredObject,
} from '@naru/api';
import {
  copyAppArmorAnnotations,
  eachOf,
  mergeLabelKeys,
  validateNewPod,
  validatePod,
  validatePodAnnotationsUpdate,
} from '@naru/api/rules';
import type { Strategy, StrategyContext } from '../../strategy.ts';
import { copyFields } from '../copy-fields.ts';
import { statusLists, syncPodIPs, validatePodStatusUpdate } from './pod-status.ts';
import { podWarnings } from './pod-warnings.ts';
import { ephemeralContainersStrategy, resizeStrategy } from './pod-subresources.ts';
import { ipWarnings, nameWarnings } from '../warnings.ts';

const asPod = (object: UnstructuredObject): Pod => object;
const emptySpec: PodSpec = { containers: [] };
const specOf = (object: UnstructuredObject): PodSpec => asPod(object).spec ?? emptySpec;

const changeableFields = [
  '`spec.containers[*].image`',
  '`spec.initContainers[*].image`',
  '`spec.activeDeadlineSeconds`',
  '`spec.tolerations` (only additions to existing tolerations)',
  '`spec.terminationGracePeriodSeconds` (allow it to be set to 1 if it was previously negative)',
].join(',');

function prepareForCreate(object: UnstructuredObject, { now }: StrategyContext): void {
  const pod = asPod(object);
  const spec = specOf(object);
  mergeLabelKeys(pod);
  copyAppArmorAnnotations(spec, pod.metadata.annotations);
  setPodLevelDefaults(spec);
  pod.status = { phase: 'Pending', qosClass: podQosClass(spec) };
  if ((spec.schedulingGates ?? []).length > 0)
    pod.status.conditions = [
      {
        type: 'PodScheduled',
        status: 'False',
        lastTransitionTime: now,
        reason: 'SchedulingGated',
        message: 'Scheduling is blocked due to non-empty scheduling gates',
      },
    ];
}

function validateUpdate(object: UnstructuredObject, oldObject: UnstructuredObject): FieldError[] {
  const spec = specOf(object);
  const old = specOf(oldObject);
  const errors = [...validatePod(asPod(object)), ...validatePodAnnotationsUpdate(asPod(object), asPod(oldObject))];
  const counts = validateContainerCounts(spec, old);
  if (counts.length > 0) return [...errors, ...counts];
  pushAll(errors, [...validateDeadline(spec, old), ...validateAddedTolerations(spec, old)]);
  // Reset the mutable fields to their old values. The result must then equal the old spec.
  const munged = cloneJson(spec);
  for (const field of ['containers', 'initContainers'] as const) {
    for (const [i, container] of (munged[field] ?? []).entries()) {
      const image = old[field]?.[i]?.image;
      if (image !== undefined) container.image = image;
    }
  }
  copyFields(munged, old, 'activeDeadlineSeconds', 'tolerations', 'schedulingGates');
  if ((old.schedulingGates ?? []).length > 0) {
    pushAll(errors, validateGatedScheduling(munged, old));
    copyFields(munged, old, 'nodeSelector');
    const { nodeAffinity: _now, ...others } = munged.affinity ?? {};
    const { nodeAffinity: _before, ...oldOthers } = old.affinity ?? {};
    if (semanticDeepEqual(others, oldOthers)) copyFields(munged, old, 'affinity');
  }
  pushAll(errors, validateGates(spec, old));
  if (!equalJson(munged, old) && !equalJson(munged, withCurrentDefaults(old)))
    errors.push(
      fieldForbidden(
        'spec',
        `pod updates may not change fields other than ${changeableFields}\n${differences(old, munged, '').join('\n')}`,
      ),
    );
  return errors;
}

/** A stored pod may lack defaults that were introduced after its creation. */
function withCurrentDefaults(stored: PodSpec): PodSpec {
  const spec = cloneJson(stored);
  setPodSpecDefaults(spec, { isPod: true });
  return spec;
}

function validateContainerCounts(spec: PodSpec, old: PodSpec): FieldError[] {
  return (['containers', 'initContainers'] as const).flatMap((field) =>
    (spec[field] ?? []).length === (old[field] ?? []).length
      ? []
      : [fieldForbidden(`spec.${field}`, 'pod updates may not add or remove containers')],
  );
}

function validateDeadline(
  { activeDeadlineSeconds: now }: PodSpec,
  { activeDeadlineSeconds: before }: PodSpec,
): FieldError[] {
  const path = 'spec.activeDeadlineSeconds';
  if (before === undefined || now === before) return [];
  if (now === undefined) return [fieldInvalid(path, null, 'must not update from a positive integer to nil value')];
  return now > before ? [fieldInvalid(path, now, 'must be less than or equal to previous value')] : [];
}

function validateAddedTolerations(spec: PodSpec, old: PodSpec): FieldError[] {
  const path = 'spec.tolerations';
  const identityOf = (toleration: object): string => jsonKey({ ...toleration, tolerationSeconds: undefined });
  const kept = new Set(spec.tolerations?.map(identityOf));
  return (old.tolerations ?? []).every((each) => kept.has(identityOf(each)))
    ? []
    : [fieldForbidden(path, 'existing toleration can not be modified except its tolerationSeconds')];
}

/** Scheduling gates may be removed, never added. */
function validateGates(spec: PodSpec, old: PodSpec): FieldError[] {
  const before = new Set((old.schedulingGates ?? []).map(({ name }) => name));
  return (spec.schedulingGates ?? []).flatMap(({ name }, i) =>
    before.has(name)
      ? []
      : [
          fieldForbidden(
            `spec.schedulingGates[${i}].name`,
            `only deletion is allowed, but found new scheduling gate '${name}'`,
          ),
        ],
  );
}

/** A gated pod's node selector and required node affinity may only become narrower. */
function validateGatedScheduling(spec: PodSpec, old: PodSpec): FieldError[] {
  const errors: FieldError[] = [];
  if (Object.entries(old.nodeSelector ?? {}).some(([key, value]) => spec.nodeSelector?.[key] !== value))
    errors.push(
      fieldInvalid(
        'spec.nodeSelector',
        spec.nodeSelector ?? null,
        'only additions to spec.nodeSelector are allowed (no mutations or deletions)',
      ),
    );
  const [terms, oldTerms] = [requiredTerms(spec), requiredTerms(old)];
  const path = 'spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms';
  if (oldTerms.length > 0 && terms.length !== oldTerms.length)
    return [
      ...errors,
      fieldInvalid(path, terms, 'no additions/deletions to non-empty NodeSelectorTerms list are allowed'),
    ];
  for (const [i, before] of oldTerms.entries())
    if (!isNarrowed(terms[i] ?? {}, before))
      errors.push(fieldInvalid(`${path}[${i}]`, terms[i], 'only additions are allowed (no mutations or deletions)'));
  return errors;
}

const requiredTerms = ({ affinity }: PodSpec): readonly NodeSelectorTerm[] =>
  affinity?.nodeAffinity?.requiredDuringSchedulingIgnoredDuringExecution?.nodeSelectorTerms ?? [];

/** Whether the term only appends requirements. An empty term matches no node, so nothing can be appended to it. */
function isNarrowed(term: NodeSelectorTerm, old: NodeSelectorTerm): boolean {
  const lists = ['matchExpressions', 'matchFields'] as const;
  const isEmpty = (each: NodeSelectorTerm): boolean => lists.every((list) => (each[list] ?? []).length === 0);
  if (isEmpty(old)) return isEmpty(term);
  return lists.every((list) => (old[list] ?? []).every((each, i) => semanticDeepEqual(each, term[list]?.[i])));
}

/** Lists the differences as `- path: value` and `+ path: value` lines. */
function differences(old: unknown, now: unknown, path: string): string[] {
  if (equalJson(old, now)) return [];
  const isNode = (value: unknown): value is Record<string, unknown> => isJsonObject(value) || Array.isArray(value);
  if (isNode(old) && isNode(now))
    return [...new Set([...Object.keys(old), ...Object.keys(now)])].flatMap((key) =>
      differences(old[key], now[key], `${path}${Array.isArray(old) ? `[${key}]` : `${path === '' ? '' : '.'}${key}`}`),
    );
  const line = (sign: string, value: unknown): string[] =>
    value === undefined ? [] : [`${sign} ${path}: ${JSON.stringify(value)}`];
  return [...line('-', old), ...line('+', now)];
}

/** A status update may change only status and metadata, and never owner references. */
function prepareForStatusUpdate(object: UnstructuredObject, old: UnstructuredObject): void {
  const pod = asPod(object);
  const before = asPod(old);
  if (before.spec !== undefined) pod.spec = before.spec;
  copyFields(pod.metadata, before.metadata, 'ownerReferences');
  if (before.status?.qosClass !== undefined) (pod.status ??= {}).qosClass ||= before.status.qosClass;
  // Without these, the pod's claims would never be released.
  const { resourceClaimStatuses, extendedResourceClaimStatus } = before.status ?? {};
  if (resourceClaimStatuses !== undefined) (pod.status ??= {}).resourceClaimStatuses ??= resourceClaimStatuses;
  if (extendedResourceClaimStatus !== undefined)
    (pod.status ??= {}).extendedResourceClaimStatus ??= extendedResourceClaimStatus;
  // A client that does not know observedGeneration must not clear it.
  keepObservedGeneration(pod.status, before.status);
  const oldConditions = Map.groupBy(before.status?.conditions?.toReversed() ?? [], ({ type }) => type);
  for (const each of pod.status?.conditions ?? []) keepObservedGeneration(each, oldConditions.get(each.type)?.pop());
}

type Observed = { observedGeneration?: number } | undefined;

function keepObservedGeneration(now: Observed, old: Observed): void {
  if (now !== undefined && old?.observedGeneration !== undefined) now.observedGeneration ||= old.observedGeneration;
}

export const podStrategy: Strategy = {
  resetFields: { status: ['spec', 'metadata.ownerReferences', 'metadata.deletionTimestamp'] },
  applyDefaults(object) {
    const { spec, status = {} } = asPod(object);
    syncPodIPs(status);
    for (const field of statusLists)
      for (const container of status[field] ?? []) {
        container.state ??= {};
        container.lastState ??= {};
      }
    if (spec === undefined) return;
    setPodSpecDefaults(spec, { isPod: true });
  },
  prepareForCreate,
  validate: (object) => validateNewPod(asPod(object)),
  prepareForUpdate(object, old) {
    const { spec } = asPod(old);
    // A client that does not know pod-level resources drops them.
    if (spec?.resources !== undefined) specOf(object).resources ??= spec.resources;
    copyFields(object, old, 'status');
  },
  validateUpdate,
  prepareForStatusUpdate,
  validateStatusUpdate: (object, old) => validatePodStatusUpdate(asPod(object), asPod(old)),
  subresources: { ephemeralcontainers: ephemeralContainersStrategy, resize: resizeStrategy },
  warnings: (object, old) => (old === undefined ? [...nameWarnings(object, old), ...podWarnings('', object)] : []),
  statusWarnings: (object) =>
    (['podIPs', 'hostIPs'] as const).flatMap((field) =>
      eachOf(`status.${field}`, asPod(object).status?.[field], (path, { ip }) => ipWarnings(`${path}.ip`, ip)),
    ),
  gracePeriodSeconds(object, requested) {
    const { spec, status } = asPod(object);
    if ((spec?.nodeName ?? '') === '' || status?.phase === 'Failed' || status?.phase === 'Succeeded') return 0;
    const period = requested ?? spec?.terminationGracePeriodSeconds ?? 0;
    return period < 0 ? 1 : period;
  },
  selectableFields: {
    'spec.nodeName': (object) => specOf(object).nodeName ?? '',
    'spec.restartPolicy': (object) => specOf(object).restartPolicy ?? '',
    'spec.schedulerName': (object) => specOf(object).schedulerName ?? '',
    'spec.serviceAccountName': (object) => specOf(object).serviceAccountName ?? '',
    'spec.hostNetwork': (object) => String(specOf(object).hostNetwork ?? false),
    'status.phase': (object) => asPod(object).status?.phase ?? '',
    'status.podIP': (object) => asPod(object).status?.podIP ?? '',
    'status.podIPs': (object) => asPod(object).status?.podIP ?? '',
    'status.nominatedNodeName': (object) => asPod(object).status?.nominatedNodeName ?? '',
  },
};
