/** Pods that the kubelet runs on its own account, by files (k8s.io/kubernetes/pkg/kubelet/config, pkg/kubelet/pod). */
import {
  equalJson,
  isDns1123Subdomain,
  isJsonObject,
  mirrorAnnotation,
  referencedKind,
  setPodSpecDefaults,
  validateSchema,
  type Node,
  type Pod,
  type Stored,
} from '@naru/api';

const hashAnnotation = 'kubernetes.io/config.hash';
const sourceAnnotation = 'kubernetes.io/config.source';
/** Trouble of the node is no reason to end them. */
const everyNoExecute = { operator: 'Exists', effect: 'NoExecute' } as const;

interface Manifest {
  readonly nodeName: string;
  /** Of the file's name and bytes: another pod when they change. */
  readonly hash: string;
}

/** The pod that a decoded file describes. @throws Error that says why it is none */
export function staticPod(manifest: unknown, { nodeName, hash }: Manifest): Stored<Pod> {
  if (!isJsonObject(manifest) || manifest['kind'] !== 'Pod' || manifest['apiVersion'] !== 'v1')
    throw new Error('the manifest must have apiVersion v1 and kind Pod');
  const { error } = validateSchema('V1Pod', manifest);
  if (error !== undefined) throw new Error(error);
  const { metadata = {}, spec } = manifest as unknown as Partial<Pod>;
  const name = `${metadata.name ?? ''}-${nodeName}`;
  const [wrong] = metadata.name === undefined ? ['metadata.name is required'] : isDns1123Subdomain(name);
  if (wrong !== undefined) throw new Error(wrong);
  if (spec === undefined || (spec.containers ?? []).length === 0) throw new Error('spec.containers is required');
  const nameless = spec.containers.find((each) => (each.name ?? '') === '' || (each.image ?? '') === '');
  if (nameless !== undefined) throw new Error('each container needs a name and an image');
  setPodSpecDefaults(spec, { isPod: true });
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
  return pod;
}

/** Anybody may write the annotation on a pod of the API, but that has a resourceVersion. */
export function isStaticPod({ metadata }: Pod): boolean {
  return metadata.annotations?.[sourceAnnotation] === 'file' && metadata.resourceVersion === undefined;
}

/** By which the API shows a static pod. It goes with its node. */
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
