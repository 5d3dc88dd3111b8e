import {
  customResourceDefinitions,
  equalJson,
  findResourceByKind,
  parseApiVersion,
  type OwnerReference,
} from '@naru/api';
import { decide, type AuthorizationAttributes, type Authorizer } from '../authorization/authorizer.ts';
import type { StoredObjects } from '../cache/stored-objects.ts';
import type { AdmissionPlugin } from '../registry/admission.ts';
import { isResource, refuse } from './refusal.ts';

/**
 * Changing an object's ownerReferences can make the garbage collector delete it, so that needs permission to delete it. Setting
 * `blockOwnerDeletion` needs permission to update the owner's finalizers.
 */
export function ownerReferencesPermission(authorizer: Authorizer | undefined): AdmissionPlugin {
  return {
    name: 'OwnerReferencesPermissionEnforcement',
    // A pod's status cannot change its ownerReferences.
    handles: (operation, resource, subresource) =>
      (operation === 'CREATE' || operation === 'UPDATE') &&
      !(subresource === 'status' && isResource(resource, '', 'pods')),
    async validate(attributes, store) {
      const { user, namespace, name, subresource, object, oldObject } = attributes;
      const [owners = [], before = []] = [object, oldObject].map((each) => each?.metadata.ownerReferences);
      if (authorizer === undefined || equalJson(owners, before)) return;
      const require = async (
        wanted: Omit<AuthorizationAttributes, 'user' | 'path' | 'isResourceRequest'>,
        refusal: string,
      ): Promise<void> => {
        const { decision, reason, error } = await decide(authorizer, {
          ...wanted,
          user,
          path: '',
          isResourceRequest: true,
        });
        if (decision !== 'allow') throw refuse(attributes, `${refusal}: ${reason}, ${error ?? '<nil>'}`);
      };
      if (attributes.operation === 'UPDATE') {
        const { group, version, resource } = attributes.resource;
        await require({
          verb: 'delete',
          group,
          version,
          resource,
          subresource,
          namespace,
          name,
        }, "cannot set an ownerRef on a resource you can't delete");
      }
      const blocking = new Set(before.filter((each) => each.blockOwnerDeletion === true).map(({ uid }) => uid));
      for (const owner of owners.filter((each) => each.blockOwnerDeletion === true && !blocking.has(each.uid))) {
        const { apiVersion, kind } = owner;
        const found = resourceOf(owner, store);
        if (found === undefined)
          throw refuse(
            attributes,
            `cannot set blockOwnerDeletion in this case because cannot find RESTMapping for APIVersion ${apiVersion} Kind ${kind}: no matches for kind "${kind}" in version "${apiVersion}"`,
          );
        const where = { namespace: found.namespaced ? namespace : '', name: owner.name };
        await require({
          verb: 'update',
          ...parseApiVersion(apiVersion),
          resource: found.resource,
          subresource: 'finalizers',
          ...where,
        }, "cannot set blockOwnerDeletion if an ownerReference refers to a resource you can't set finalizers on");
      }
    },
  };
}

function resourceOf(
  { apiVersion, kind }: OwnerReference,
  store: StoredObjects,
): { readonly resource: string; readonly namespaced: boolean } | undefined {
  const { group, version } = parseApiVersion(apiVersion);
  const builtIn = findResourceByKind({ group, version, kind });
  if (builtIn !== undefined) return builtIn;
  const spec = store
    .list(customResourceDefinitions)
    .find((each) => each.spec.group === group && each.spec.names.kind === kind)?.spec;
  return spec?.versions.some(({ name, served }) => name === version && served) === true
    ? { resource: spec.names.plural, namespaced: spec.scope === 'Namespaced' }
    : undefined;
}
