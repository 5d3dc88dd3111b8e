// For every kind: reading an object as protobuf and writing it back changes neither its generation nor its resourceVersion.
import fc from 'fast-check';
import type { Test } from '@naru/testkit/tap';
import {
  apiVersionOf,
  builtInResources,
  conversionOf,
  isJsonObject,
  schemaOf,
  type FieldSchema,
  type FieldType,
  type JsonObject,
  type Resource,
} from '@naru/api';
import { objectKey, resourcePrefix } from '../../src/storage/keys.ts';
import { etcdClientOf, startStore } from '../api-fixture.ts';
import { protobufRoundTrip } from '../protobuf-round-trip.ts';
import { startFuzzedServer } from './fuzz-server.ts';
import { collectionOf, hasMinimalObject, minimalObject } from './minimal-objects.ts';
import { layOver, overlayOf } from './overlays.ts';

const SEED = 20_261_226;
const NAMESPACE = 'default';

const zeros: Partial<Record<FieldType['type'], unknown>> = {
  string: '',
  boolean: false,
  integer: 0,
  array: [],
  map: {},
};

/** Gives the absent fields that `isWanted` picks their zero value, at every depth. */
function addZeros(type: FieldType, value: unknown, isWanted: (field: FieldSchema) => boolean): void {
  if (typeof value !== 'object' || value === null) return;
  if (type.type === 'array' || type.type === 'map')
    for (const each of Object.values(value)) addZeros(type.items, each, isWanted);
  if (type.type !== 'ref' || !isJsonObject(value)) return;
  for (const [name, field] of Object.entries(schemaOf(type.ref)?.fields ?? {})) {
    if (value[name] !== undefined) addZeros(field, value[name], isWanted);
    else if (field.type in zeros && isWanted(field)) value[name] = structuredClone(zeros[field.type]);
  }
}

/** Zeros of pointers often make an object invalid, so only booleans get them, and only in half of the objects. */
function mayBeZero({ type, zero }: FieldSchema, [withoutPointers]: readonly boolean[]): boolean {
  if (zero !== undefined || type === 'array' || type === 'map') return true;
  return type === 'boolean' && withoutPointers === false;
}

/** Tests `runs` objects of each kind: the minimal one, then random ones. */
export async function testZeroValues(t: Test, runs: number): Promise<void> {
  await using store = await startStore('in-memory');
  await using etcd = etcdClientOf(store);
  await using api = await startFuzzedServer(store);
  let number = 0;

  const expectNoChange = async (title: string, path: string): Promise<void> => {
    const { read, written } = await protobufRoundTrip(api.url + path, {
      agent: api.agent,
      headers: { authorization: 'Bearer admin' },
    });
    if (read !== written) throw new Error(`${title}: ${read} became ${written}`);
  };

  const overwrite = async (key: Buffer, object: object): Promise<void> => {
    await etcd.put({ key, value: Buffer.from(JSON.stringify(object)) });
    await api.server.caughtUp();
  };

  /** Rewrites a stored object with the zeros of `omitempty` fields, as earlier releases stored them. */
  const storeWithZeros = async (resource: Resource, name: string): Promise<void> => {
    const hub = conversionOf(resource)?.hub ?? resource;
    const key = Buffer.from(objectKey(resourcePrefix(hub), hub.namespaced ? NAMESPACE : '', name));
    const stored = JSON.parse(String((await etcd.range({ key })).kvs[0]?.value)) as JsonObject;
    // Those releases removed the empty strings of ObjectMeta too.
    const metadata = structuredClone(stored['metadata']);
    addZeros({ type: 'ref', ref: hub.model }, stored, ({ zero }) => zero === 'omitted');
    await overwrite(key, { ...stored, metadata });
  };

  for (const resource of builtInResources.filter(hasMinimalObject)) {
    let accepted = 0;
    const property = fc.asyncProperty(
      overlayOf(resource),
      fc.array(fc.boolean(), { minLength: 7, maxLength: 31 }),
      async (overlay, picks) => {
        const object = layOver(minimalObject(resource, number++, NAMESPACE), overlay) as JsonObject;
        let at = 0;
        const isPicked = (): boolean => picks[at++ % picks.length] === true;
        addZeros({ type: 'ref', ref: resource.model }, object, (field) => mayBeZero(field, picks) && isPicked());
        const created = await api.request('POST', collectionOf(resource, NAMESPACE), { body: object });
        if (created.status === 400 || created.status === 403 || created.status === 422) return;
        if (created.status !== 201) throw new Error(created.text);
        accepted++;
        const { name = '' } = created.body.metadata;
        const path = `${collectionOf(resource, NAMESPACE)}/${encodeURIComponent(name)}`;
        await expectNoChange('a new object', path);
        await storeWithZeros(resource, name);
        await expectNoChange('an object of an earlier release', path);
        await api.request('DELETE', path);
      },
    );
    // The minimal object with all its zeros comes first, so that every kind has an accepted object.
    const examples: [{ fields: JsonObject; replaces: boolean }, boolean[]][] = [
      [{ fields: {}, replaces: false }, [true]],
    ];
    const details = await fc.check(property, { seed: SEED, numRuns: runs, examples, endOnFailure: true });
    const kind = `${apiVersionOf(resource)} ${resource.kind}`;
    const failure = details.failed
      ? `${String(details.errorInstance)}; ${JSON.stringify(details.counterexample)}`
      : undefined;
    t.equal(failure, undefined, kind);
    t.ok(accepted > 0, `${kind}: ${accepted} of ${runs} accepted`);
  }

  const path = `/api/v1/namespaces/${NAMESPACE}/pods/without-default`;
  const body = { metadata: { name: 'without-default' }, spec: { containers: [{ name: 'c', image: 'i' }] } };
  const { body: pod } = await api.request('POST', `/api/v1/namespaces/${NAMESPACE}/pods`, { body });
  const { enableServiceLinks: _, ...spec } = pod.spec ?? {};
  await overwrite(Buffer.from(`/registry/pods/${NAMESPACE}/without-default`), {
    ...pod,
    metadata: { ...pod.metadata, resourceVersion: undefined },
    spec,
  });
  await t.resolves(expectNoChange('a pod', path), 'a default that the stored object lacks is no change');
}
