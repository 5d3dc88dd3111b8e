import t from '@naru/testkit/tap';
import { pods, type UnstructuredObject } from '@naru/api';
import { builtInVersions } from '../src/registry/kind-versions.ts';
import { TEMPLATE_LENGTH_MAX, TemplateFields, TEMPLATES_MAX } from '../src/registry/template-fields.ts';
import { trackFields } from '../src/registry/track-fields.ts';

await t.test('equal pods of one manager are tracked once, with the same result', async (t) => {
  const templates = new TemplateFields();
  let nowMs = 0;
  /** @returns whether the fields were computed */
  const create = async ({ generateName = 'web-', container = 'app', manager = 'a' } = {}): Promise<boolean> => {
    nowMs += 1000;
    const metadata = { name: `pod-${nowMs}`, generateName };
    const pod: UnstructuredObject = {
      apiVersion: 'v1',
      kind: 'Pod',
      metadata,
      spec: { containers: [{ name: container }] },
    };
    const expected = structuredClone(pod);
    const context = { fieldManager: { name: manager, subresource: '', applies: false }, nowMs };
    const write = { old: undefined, versions: builtInVersions(pods), resetFields: ['status'] };
    let isComputed = false;
    await templates.set(pod, context, async () => {
      isComputed = true;
      await trackFields(pod, write, context);
    });
    await trackFields(expected, write, context);
    t.equal(JSON.stringify(pod), JSON.stringify(expected));
    // Admission modifies the pod afterwards.
    Object.assign(pod['spec'] as object, { priority: 0 });
    return isComputed;
  };
  t.strictSame([await create(), await create()], [true, false]);
  t.equal(await create({ manager: 'b' }), true);
  t.equal(await create({ manager: 'b', container: 'other' }), true);
  const large = { container: 'x'.repeat(TEMPLATE_LENGTH_MAX) };
  t.strictSame([await create(large), await create(large)], [true, true], 'a large template is not kept');
  for (let i = 0; i < TEMPLATES_MAX; i++) await create({ generateName: `job-${i}-` });
  t.equal(await create({ manager: 'b', container: 'other' }), true, 'the oldest template was dropped');
});
