import type { GroupResource } from '@naru/api';
import type { UserInfo } from '../authentication/authenticator.ts';
import type { ObjectChange, ObjectObserver } from '../cache/object-observer.ts';
import type { AuthorizationAttributes, Authorizer, Verdict } from './authorizer.ts';
import { nodeRules } from './bootstrap-policy.ts';
import { NodeGraph } from './node-graph.ts';
import { ruleAllows } from './rbac-rules.ts';

const allow: Verdict = { decision: 'allow', reason: '' };
const noOpinion = (reason: string): Verdict => ({ decision: 'no-opinion', reason });

/** Whether a user is in system:nodes and has a name that starts with `system:node:`. */
export function isNode({ name, groups }: UserInfo): boolean {
  return groups.includes('system:nodes') && name.startsWith('system:node:');
}

/** Returns NAME for the user `system:node:NAME` in the group system:nodes, and undefined for other users. */
export function nodeNameOf(user: UserInfo): string | undefined {
  if (!isNode(user)) return undefined;
  const name = user.name.slice('system:node:'.length);
  return name === '' ? undefined : name;
}

/**
 * Authorizes kubelets (k8s.io/kubernetes/plugin/pkg/auth/authorizer/node). A kubelet may access its own Node, its pods and the
 * objects they reference. Other resources follow the rules of system:node. NodeRestriction admission further limits writes.
 */
export class NodeAuthorizer implements Authorizer, ObjectObserver {
  readonly resources: readonly GroupResource[];
  readonly #graph = new NodeGraph();

  constructor() {
    this.resources = this.#graph.resources;
  }

  observe(change: ObjectChange): void {
    this.#graph.observe(change);
  }

  authorize(attributes: AuthorizationAttributes): Verdict {
    const { user, isResourceRequest, group, resource } = attributes;
    if (!isNode(user)) return noOpinion('');
    const node = nodeNameOf(user);
    if (node === undefined) return noOpinion(`unknown node for user ${JSON.stringify(user.name)}`);
    const decide = isResourceRequest ? this.#byResource[group === '' ? resource : `${resource}.${group}`] : undefined;
    if (decide !== undefined) return decide(node, attributes);
    return nodeRules.some((rule) => ruleAllows(rule, attributes)) ? allow : noOpinion('');
  }

  readonly #read = (node: string, attributes: AuthorizationAttributes): Verdict => {
    if (!['get', 'list', 'watch'].includes(attributes.verb)) return noOpinion('can only read resources of this type');
    if (attributes.subresource !== '') return noOpinion('cannot read subresource');
    if (attributes.namespace === '') return noOpinion('can only read namespaced object of this type');
    return this.#related(node, attributes);
  };

  readonly #get = (node: string, attributes: AuthorizationAttributes): Verdict => {
    if (attributes.verb !== 'get') return noOpinion('can only get individual resources of this type');
    if (attributes.subresource !== '') return noOpinion('cannot get subresource');
    return this.#related(node, attributes);
  };

  /** Authorization functions by `resource.group`, or by `resource` for the core group. */
  readonly #byResource: Readonly<
    Record<string, ((node: string, attributes: AuthorizationAttributes) => Verdict) | undefined>
  > = {
    secrets: this.#read,
    configmaps: this.#read,
    persistentvolumeclaims: (node, attributes) =>
      attributes.subresource === 'status' ? this.#claimStatus(node, attributes) : this.#get(node, attributes),
    persistentvolumes: this.#get,
    'resourceclaims.resource.k8s.io': this.#get,
    'volumeattachments.storage.k8s.io': this.#get,
    serviceaccounts: (node, attributes) => this.#serviceAccount(node, attributes),
    'leases.coordination.k8s.io': lease,
    'csinodes.storage.k8s.io': csiNode,
    'resourceslices.resource.k8s.io': (node, attributes) => this.#resourceSlice(node, attributes),
    'podcertificaterequests.certificates.k8s.io': (node, attributes) => this.#podCertificateRequest(node, attributes),
    nodes: ownNode,
    pods: (node, attributes) => this.#pod(node, attributes),
  };

  #related(node: string, { resource, namespace, name }: AuthorizationAttributes): Verdict {
    if (name === '') return noOpinion('No Object name found');
    return this.#graph.isRelated(node, resource, namespace, name)
      ? allow
      : noOpinion(`no relationship found between node '${node}' and this object`);
  }

  #claimStatus(node: string, attributes: AuthorizationAttributes): Verdict {
    if (!['update', 'patch'].includes(attributes.verb)) return noOpinion('can only get/update/patch this type');
    return this.#related(node, attributes);
  }

  #serviceAccount(node: string, attributes: AuthorizationAttributes): Verdict {
    const { verb, subresource, name } = attributes;
    if (verb === 'get' && subresource === '') return this.#related(node, attributes);
    if (verb !== 'create' || name === '') return noOpinion('can only create tokens for individual service accounts');
    if (subresource !== 'token') return noOpinion('can only create token subresource of serviceaccount');
    return this.#related(node, attributes);
  }

  #resourceSlice(node: string, attributes: AuthorizationAttributes): Verdict {
    if (attributes.subresource !== '') return noOpinion('cannot authorize ResourceSlice subresources');
    switch (attributes.verb) {
      case 'create':
        return allow;
      case 'get':
      case 'update':
      case 'patch':
      case 'delete':
        return this.#related(node, attributes);
      case 'list':
      case 'watch':
      case 'deletecollection':
        return selects(attributes, 'spec.nodeName', node)
          ? allow
          : noOpinion('can only list/watch/deletecollection resourceslices with nodeName field selector');
      default:
        return noOpinion(
          'only the following verbs are allowed for a ResourceSlice: get, watch, list, create, update, patch, delete, deletecollection',
        );
    }
  }

  #podCertificateRequest(node: string, attributes: AuthorizationAttributes): Verdict {
    const { verb, subresource } = attributes;
    if (subresource !== '') return noOpinion('nodes may not access the status subresource of PodCertificateRequests');
    if (verb === 'create') return allow;
    if (verb === 'get') return this.#related(node, attributes);
    if (verb !== 'list' && verb !== 'watch') return noOpinion(`nodes may not ${verb} podcertificaterequests`);
    return selects(attributes, 'spec.nodeName', node)
      ? allow
      : noOpinion('can only list/watch podcertificaterequests with nodeName field selector');
  }

  #pod(node: string, attributes: AuthorizationAttributes): Verdict {
    const { verb, subresource, name } = attributes;
    switch (subresource) {
      case '':
        if (verb === 'create' || verb === 'delete') return allow;
        if (verb === 'get') return this.#related(node, attributes);
        if (verb !== 'list' && verb !== 'watch') return noOpinion('');
        if (selects(attributes, 'spec.nodeName', node)) return allow;
        return name === ''
          ? noOpinion('can only list/watch pods with spec.nodeName field selector')
          : this.#related(node, attributes);
      case 'status':
        return verb === 'update' || verb === 'patch' ? allow : noOpinion('');
      case 'eviction':
        return verb === 'create' ? allow : noOpinion('');
      default:
        return noOpinion('');
    }
  }
}

/** Whether the request's field selector requires `field=value`. */
function selects({ fieldSelector = [] }: AuthorizationAttributes, field: string, value: string): boolean {
  return fieldSelector.some((each) => each.field === field && each.operator === '=' && each.value === value);
}

function ownNode(node: string, { verb, subresource, name }: AuthorizationAttributes): Verdict {
  const isWrite = verb === 'update' || verb === 'patch';
  if (subresource === 'status') return isWrite ? allow : noOpinion('');
  if (subresource !== '') return noOpinion('');
  if (isWrite || verb === 'create') return allow;
  if (!['get', 'list', 'watch'].includes(verb)) return noOpinion('');
  // Compare names instead of using the graph, so that a kubelet can read its Node before it exists.
  if (name === node) return allow;
  const others = name === '' ? 'all nodes' : `'${name}'`;
  return noOpinion(`node '${node}' cannot read ${others}, only its own Node object`);
}

const ownVerbs = ['get', 'create', 'update', 'patch', 'delete'];

function lease(node: string, { verb, namespace, name }: AuthorizationAttributes): Verdict {
  if (!ownVerbs.includes(verb)) return noOpinion('can only get, create, update, patch, or delete a node lease');
  if (namespace !== 'kube-node-lease')
    return noOpinion('can only access leases in the "kube-node-lease" system namespace');
  if (verb !== 'create' && name !== node)
    return noOpinion('can only access node lease with the same name as the requesting node');
  return allow;
}

function csiNode(node: string, { verb, subresource, name }: AuthorizationAttributes): Verdict {
  if (!ownVerbs.includes(verb)) return noOpinion('can only get, create, update, patch, or delete a CSINode');
  if (subresource !== '') return noOpinion('cannot authorize CSINode subresources');
  if (verb !== 'create' && name !== node)
    return noOpinion('can only access CSINode with the same name as the requesting node');
  return allow;
}
