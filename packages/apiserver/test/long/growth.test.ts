// Grows each string, list and map of each kind tenfold. FIELDS=REGEXP selects cases by their titles.
import t from 'tap';
import { builtInResources, pods, type JsonObject } from '@naru/api';
import { grownFields, SeededRandom, superlinearSteps } from '@naru/testkit';
import { startVirtualStore } from '../api-fixture.ts';
import { startFuzzedServer } from '../fuzz/fuzz-server.ts';
import { collectionOf, hasMinimalObject, minimalObject } from '../fuzz/minimal-objects.ts';
import { measureWrites } from '../growth-writes.ts';

const SIZE = 4000;
const selected = new RegExp(process.env['FIELDS'] ?? '', 'u');
const random = new SeededRandom(1);
const visited = new Set<string>();
let number = 0;

// Pods come first, because they have the most rules for the models that they share with other kinds.
for (const resource of new Set([pods, ...builtInResources.filter(hasMinimalObject)])) {
  const fields = grownFields(resource.model, random, visited).filter(({ title }) =>
    selected.test(`${resource.kind} ${title}`),
  );
  if (fields.length === 0) continue;
  await t.test(`writes of a ${resource.model} take linear time`, async (t) => {
    await using store = await startVirtualStore();
    await using api = await startFuzzedServer(store);
    const collection = collectionOf(resource, 'default');
    for (const field of fields) {
      let code: number | undefined;
      const slow = await superlinearSteps(SIZE, async (size, measure) => {
        const base = minimalObject(resource, number++, 'default');
        if (resource === pods) (base['spec'] as JsonObject)['volumes'] = [{ name: 'n0' }];
        const [object, changed] = [field.grow(base, size), field.grow(base, size, size / 2)];
        const subresource = field.path[0] === 'status' ? '/status' : '';
        const codes = await measureWrites(api, { collection, base, object, changed, subresource }, measure);
        code ??= codes['create'];
      }).catch((error: unknown) => [String(error)]);
      t.strictSame(slow, [], `${field.title}: ${code}`);
    }
  });
}
