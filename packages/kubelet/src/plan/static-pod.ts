/** Static pods and their mirror pods (k8s.io/kubernetes/pkg/kubelet/config, pkg/kubelet/pod). */
import {
  cloneJson,
  equalJson,
  formatFieldErrors,
  isJsonObject,
  mirrorAnnotation,
  normalizeZeroValues,
  pods,
  referencedKind,
  setPodLevelDefaults,
  setPodSpecDefaults,
  validateSchema,
  type Node,
  type Pod,
  type Stored,
} from '@naru/api';
import { validateNewPod, validateObjectMeta } from '@naru/api/rules';

const hashAnnotation = 'kubernetes.io/config.hash';
const sourceAnnotation = 'kubernetes.io/config.source';
/** Static pods tolerate all NoExecute taints, so that node problems do not evict them. */
const everyNoExecute = { operator: 'Exists', effect: 'NoExecute' } as const;

interface Manifest {
  readonly nodeName: string;
  /** A hash of the file's path and content. It becomes the pod's uid, so a changed file is a new pod. */
  readonly hash: string;
}

/** Validates and defaults a decoded static pod manifest. @throws Error if it is invalid */
export function staticPod(manifest: unknown, { nodeName, hash }: Manifest): Stored<Pod> {
  if (!isJsonObject(manifest) || manifest['kind'] !== 'Pod' || manifest['apiVersion'] !== 'v1')
    throw new Error('the manifest must have apiVersion v1 and kind Pod');
  const { error } = validateSchema('V1Pod', manifest);
  if (error !== undefined) throw new Error(error);
  const { metadata = {}, spec } = manifest as unknown as Partial<Pod>;
  if ((metadata.name ?? '') === '') throw new Error('metadata.name: Required value');
  if (spec?.containers === undefined) throw new Error('spec.containers: Required value');
  const name = `${metadata.name}-${nodeName}`;
  setPodSpecDefaults(spec, { isPod: true });
  setPodLevelDefaults(spec);
  spec.nodeName = nodeName;
  const tolerations = spec.tolerations ?? [];
  if (!tolerations.some((each) => equalJson(each, everyNoExecute))) spec.tolerations = [...tolerations, everyNoExecute];
  const pod: Stored<Pod> = {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: {
      ...metadata,
      name,
      namespace: metadata.namespace ?? 'default',
      uid: hash,
      annotations: { ...metadata.annotations, [hashAnnotation]: hash, [sourceAnnotation]: 'file' },
    },
    spec,
    status: { phase: 'Pending' },
  };
  const kind = referencedKind(pod);
  if (kind !== undefined) throw new Error(`static pods may not reference ${kind}`);
  validate(pod);
  return pod;
}

/** Applies the rules that the API server will apply to the mirror pod. @throws Error that names the invalid fields */
function validate(pod: Stored<Pod>): void {
  const mirror = cloneJson(pod);
  mirror.metadata.annotations = { ...mirror.metadata.annotations, [mirrorAnnotation]: pod.metadata.uid };
  normalizeZeroValues('V1Pod', mirror);
  const errors = [...validateObjectMeta(mirror.metadata, pods), ...validateNewPod(mirror)];
  if (errors.length > 0) throw new Error(`invalid pod: ${formatFieldErrors(errors)}`);
}

/** Any client can set the source annotation, so this also checks that the pod has no resourceVersion. */
export function isStaticPod({ metadata }: Pod): boolean {
  return metadata.annotations?.[sourceAnnotation] === 'file' && metadata.resourceVersion === undefined;
}

/** Builds a static pod's mirror pod. The Node owns it, so it is garbage collected with the Node. */
export function mirrorOf({ apiVersion, kind, metadata, spec }: Stored<Pod>, node: Stored<Node>): Pod {
  const { uid, ...rest } = metadata;
  const owner = { apiVersion: 'v1', kind: 'Node', name: node.metadata.name, uid: node.metadata.uid };
  return {
    apiVersion,
    kind,
    metadata: {
      ...rest,
      annotations: { ...rest.annotations, [mirrorAnnotation]: uid },
      ownerReferences: [{ ...owner, controller: true }],
    },
    spec,
  } as Pod;
}
