/** OwnerReferencesPermissionEnforcement: ownerReferences give no control over an object's deletion that the user lacks. */
import { configMaps, customResourceDefinitions, nodes, pods, type KubeObject } from '@naru/api';
import t from '@naru/testkit/tap';
import { ownerReferencesPermission } from '../src/admission/owner-references-permission.ts';
import type { Authorizer } from '../src/authorization/authorizer.ts';
import { admit, cluster, type AdmissionRequest } from './admission-fixture.ts';

const store = cluster();
for (const [group, kind, scope] of [
  ['other.example.com', 'Widget', 'Cluster'],
  ['example.com', 'Gadget', 'Cluster'],
  ['example.com', 'Widget', 'Namespaced'],
] as const) {
  const plural = `${kind.toLowerCase()}s`;
  const versions = [
    { name: 'v1', served: true },
    { name: 'v2', served: false },
  ];
  const definition = {
    metadata: { name: `${plural}.${group}` },
    spec: { group, names: { kind, plural }, scope, versions },
  };
  store.set<KubeObject>(customResourceDefinitions, definition);
}

const owned = (...ownerReferences: object[]) => ({ metadata: { name: 'x', namespace: 'ns', ownerReferences } });
const owner = { apiVersion: 'apps/v1', kind: 'Deployment', name: 'o', uid: '1' };
const blocking = (change: object = {}) => ({ ...owner, blockOwnerDeletion: true, ...change });
const update = (oldObject: object, object: object) =>
  ({ operation: 'UPDATE', oldObject: { ...oldObject }, object: { ...object } }) as const;

/** The permissions that the request needs. All but `refused` are granted. */
async function checksOf(request: Partial<AdmissionRequest>, refused?: string): Promise<string[]> {
  const checks: string[] = [];
  const authorizer: Authorizer = {
    authorize({ verb, isResourceRequest, group, resource, subresource, namespace, name }) {
      const check = `${verb} ${group}:${resource}/${subresource} ${namespace}/${name}`;
      checks.push(check);
      return { decision: isResourceRequest && check !== refused ? 'allow' : 'no-opinion', reason: '' };
    },
  };
  await admit([ownerReferencesPermission(authorizer)], store, { resource: pods, ...request });
  return checks;
}

await t.test(
  "changing owners needs the delete verb, and blocking an owner's deletion needs its finalizers",
  async (t) => {
    const [remove, finalize] = ['delete :pods/ ns/x', 'update apps:deployments/finalizers ns/o'];
    for (const [request, checks] of [
      [{ object: owned(owner) }, []],
      [{ object: owned(blocking()) }, [finalize]],
      [{ object: owned(blocking({ apiVersion: 'v1', kind: nodes.kind })) }, ['update :nodes/finalizers /o']],
      [
        { object: owned(blocking({ apiVersion: 'example.com/v1', kind: 'Widget' })) },
        ['update example.com:widgets/finalizers ns/o'],
      ],
      [
        { object: owned(blocking({ apiVersion: 'example.com/v1', kind: 'Gadget' })) },
        ['update example.com:gadgets/finalizers /o'],
      ],
      [update(owned(blocking()), owned(blocking())), []],
      [update(owned(owner), owned()), [remove]],
      [update(owned(owner), owned(blocking())), [remove, finalize]],
      [update(owned(blocking()), owned(blocking(), { ...owner, uid: '2' })), [remove]],
      [{ ...update(owned(), owned(owner)), subresource: 'status' }, []],
      [
        { ...update(owned(), owned(owner)), subresource: 'status', resource: configMaps },
        ['delete :configmaps/status ns/x'],
      ],
    ] as const) {
      t.same(await checksOf(request), checks, JSON.stringify(request));
      for (const refused of checks) await t.rejects(checksOf(request, refused), { code: 403 }, refused);
    }
  },
);

await t.test('blocking the deletion of an owner whose kind is not served is rejected', async (t) => {
  for (const apiVersion of ['example.com/v2', 'example.com/v3', 'unknown.example.com/v1'])
    await t.rejects(
      checksOf({ object: owned(blocking({ apiVersion, kind: 'Widget' })) }),
      { message: /cannot find RESTMapping/u },
      apiVersion,
    );
});
