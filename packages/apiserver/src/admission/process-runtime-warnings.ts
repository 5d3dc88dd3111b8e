import { allContainers, nodes, parseImage, runsProcesses, type Node, type Pod } from '@naru/api';
import { HELLO_IMAGE } from '@naru/node';
import type { StoredObjects } from '../cache/stored-objects.ts';
import type { AdmissionPlugin } from '../registry/admission.ts';
import { hasPodTemplate, podTemplateOf } from './pod-templates.ts';
import { isResource } from './refusal.ts';
import { TOKEN_MOUNT_PATH } from './service-account.ts';

type PodSpec = NonNullable<Pod['spec']>;
type Container = PodSpec['containers'][number];

const DEFAULT_ADVICE = 'To run images, use container nodes; `naru doctor` shows how to start them';

/**
 * Not an upstream plugin. Warns the author of a pod or workload when it may be scheduled to a node of the process runtime, which
 * cannot run its image or mount its volumes at their paths. It never rejects a request.
 * @param advice how to get nodes that run images; it follows the other warnings
 */
export function processRuntimeWarnings(advice = DEFAULT_ADVICE): AdmissionPlugin {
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
      for (const warning of [...added, advice]) attributes.warn(warning);
    },
  };
}

/** Affinities and taints are not evaluated, so this errs towards a warning. */
function mayRunOn({ nodeName = '', nodeSelector = {} }: PodSpec, { metadata }: Node): boolean {
  if (nodeName !== '') return nodeName === metadata.name;
  return Object.entries(nodeSelector).every(([key, value]) => metadata.labels?.[key] === value);
}

function warningsOf(spec: PodSpec | undefined): readonly string[] {
  const hostPaths = new Map(spec?.volumes?.map(({ name, hostPath }) => [name, hostPath?.path]));
  return allContainers(spec).flatMap((container) =>
    limitsOf(container, hostPaths).map((limit) => `container ${JSON.stringify(container.name)} ${limit}`),
  );
}

/** @param hostPaths the paths of the pod's hostPath volumes, by name */
function limitsOf(container: Container, hostPaths: ReadonlyMap<string, string | undefined>): readonly string[] {
  const { image = '', command = [], args = [], stdin, volumeMounts = [] } = container;
  const quoted = JSON.stringify(image);
  const limits: string[] = [];
  const { name: imageName } = parseImage(image);
  if (command.length > 0)
    limits.push(
      imageName === 'host'
        ? `will run its command directly on the host, without isolation: the process runtime ignores the image ${quoted}`
        : `will not start on nodes that use the process runtime, unless --host-images has the image ${quoted}. Its command then runs directly on the host`,
    );
  else if (imageName !== HELLO_IMAGE) {
    // Without --command, `kubectl run -- sh` sets only the arguments.
    const hint =
      args.length > 0 || stdin === true
        ? '. To run a program of the host instead, set the image and the command, as in `kubectl run ... --image=host --command -- sh`'
        : '';
    return [`will not start on nodes that use the process runtime, which cannot run the image ${quoted}${hint}`];
  }
  const paths = volumeMounts
    .filter(({ name, mountPath }) => mountPath !== TOKEN_MOUNT_PATH && mountPath !== hostPaths.get(name))
    .map(({ mountPath }) => (mountPath.startsWith('/') ? mountPath : `/${mountPath}`));
  // Without a command, the program is that of the hello image, which uses $NARU_ROOT.
  const usesRoot = command.length === 0 || [...command, ...args].some((word) => word.includes('NARU_ROOT'));
  if (paths.length > 0 && !usesRoot)
    limits.push(
      `will see the host's files at ${paths.join(', ')}: the process runtime puts its volumes at ${paths.map((path) => `$NARU_ROOT${path}`).join(', ')}`,
    );
  return limits;
}
