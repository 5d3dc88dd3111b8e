/** packages/api/data/support.yaml must have a decision for everything that Kubernetes has. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { readFacts, withOverlay } from '../api/facts.ts';
import { compileSchemas } from '../api/schemas.ts';
import { checkSupport, enabledGatesOf, readSupport } from '../api/support.ts';

const [facts, support] = [readFacts(), readSupport()];

await t.test('every field, kind and feature gate is marked as implemented, dropped or missing', async (t) => {
  t.same(checkSupport(facts, support), { undecided: [], obsolete: [] });
  const gates = Object.values(support.gates).flat();
  t.equal(new Set(gates).size, gates.length, 'no gate has two marks');
});

await t.test('a new field, kind or gate is reported, and a field behind an unknown gate is dropped', async (t) => {
  const next = withOverlay(facts, {
    'core.v1.PodSpec': {
      fields: {
        added: { type: '[]string', id: 98 },
        gated: { type: 'string', id: 99, featureGates: ['Next'] },
        hostname: null,
      },
    },
    'core.v1.Thing': {
      fields: { TypeMeta: { type: 'meta.v1.TypeMeta', inline: true }, size: { type: 'int32', id: 1 } },
    },
  });
  t.same(checkSupport(next, support), {
    undecided: ['field core.v1.PodSpec.added', 'field core.v1.PodSpec.gated', 'field core.v1.Thing.size', 'gate Next'],
    obsolete: ['core.v1.PodSpec.hostname'],
  });
  t.equal(compileSchemas(next, enabledGatesOf(support))['V1PodSpec']?.fields['gated']?.disabledGate, 'Next');
});

await t.test('the compatibility page lists exactly the missing gates', async (t) => {
  const page = readFileSync(join(import.meta.dirname, '..', '..', 'docs', 'reference', 'compatibility.md'), 'utf8');
  const rows = page.split('their features are missing:')[1]?.split('\n## ')[0]?.trim().split('\n').slice(2) ?? [];
  const listed = rows.flatMap((row) => row.split('|')[2]?.match(/\w+/gu) ?? []);
  t.same(listed.toSorted(), support.gates.missing.toSorted());
});

await t.test('an overlay that amends a field which the modules lack changes nothing', async (t) => {
  const fields = { gone: { featureGates: ['Gate'] } };
  const next = withOverlay(facts, { 'core.v1.PodSpec': { fields }, 'core.v1.Gone': { fields } });
  t.same([next['core.v1.PodSpec'], next['core.v1.Gone']], [facts['core.v1.PodSpec'], undefined]);
});
