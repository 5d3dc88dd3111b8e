import { allContainers, nodes, type Node, type Pod } from '@naru/api';
import { HELLO_IMAGE, parseImage } from '@naru/node';
import type { StoredObjects } from '../cache/stored-objects.ts';
import type { AdmissionPlugin } from '../registry/admission.ts';
import { hasPodTemplate, podTemplateOf } from './pod-templates.ts';
import { isResource } from './refusal.ts';

type PodSpec = NonNullable<Pod['spec']>;

const REMEDY = 'To run images, use `docker compose up` or `naru up --runtime containerd`';

/**
 * Not an upstream plugin. Warns the author of a pod or workload when it may be scheduled to a node of the process runtime, which
 * cannot run its image. It never rejects a request.
 */
export function processRuntimeWarnings(): AdmissionPlugin {
  let cached: { readonly revision: number; readonly nodes: readonly Node[] } | undefined;
  const processNodes = (store: StoredObjects): readonly Node[] => {
    const revision = store.changedRevision(nodes);
    if (cached?.revision !== revision) cached = { revision, nodes: store.list(nodes).filter(runsProcesses) };
    return cached.nodes;
  };
  return {
    name: 'ProcessRuntimeWarnings',
    handles: (operation, resource, subresource) =>
      (operation === 'CREATE' || operation === 'UPDATE') &&
      (isResource(resource, '', 'pods')
        ? subresource === '' || subresource === 'ephemeralcontainers'
        : subresource === '' && hasPodTemplate(resource)),
    validate(attributes, store) {
      const { resource, object, oldObject } = attributes;
      // Skip objects created by a controller: no user would see the warning, and the owner's author was already warned.
      if (oldObject === undefined && object?.metadata.ownerReferences?.some(({ controller }) => controller === true))
        return;
      const spec = podTemplateOf(resource, object)?.spec;
      if (spec === undefined) return;
      const known = new Set(warningsOf(podTemplateOf(resource, oldObject)?.spec));
      const added = warningsOf(spec).filter((each) => !known.has(each));
      if (added.length === 0 || !processNodes(store).some((node) => mayRunOn(spec, node))) return;
      for (const warning of added) attributes.warn(warning);
    },
  };
}

function runsProcesses({ status }: Node): boolean {
  return status?.nodeInfo?.containerRuntimeVersion?.startsWith('process://') === true;
}

/** Affinities and taints are not evaluated, so this errs towards a warning. */
function mayRunOn({ nodeName = '', nodeSelector = {} }: PodSpec, { metadata }: Node): boolean {
  if (nodeName !== '') return nodeName === metadata.name;
  return Object.entries(nodeSelector).every(([key, value]) => metadata.labels?.[key] === value);
}

function warningsOf(spec: PodSpec | undefined): readonly string[] {
  return allContainers(spec).flatMap(({ name, image = '', command = [] }) => {
    if (parseImage(image).name === HELLO_IMAGE) return [];
    const outcome =
      command.length === 0
        ? `will not start on nodes that use the process runtime, which cannot run the image ${JSON.stringify(image)}`
        : `will run its command directly on the host, without isolation: the process runtime ignores the image ${JSON.stringify(image)}`;
    return [`container ${JSON.stringify(name)} ${outcome}. ${REMEDY}`];
  });
}
