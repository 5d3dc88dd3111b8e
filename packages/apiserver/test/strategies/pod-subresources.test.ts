import { formatFieldError, mirrorAnnotation, type UnstructuredObject } from '@naru/api';
import t from '@naru/testkit/tap';
import { ephemeralContainersStrategy, resizeStrategy } from '../../src/registry/strategies/core/pod-subresources.ts';
import type { SubresourceStrategy } from '../../src/registry/strategy.ts';
import { container, context, create, pod, spec, type Json } from './strategy-fixture.ts';

/** Writes a copy of `old` with these fields of its spec and metadata. */
function write(strategy: SubresourceStrategy, old: UnstructuredObject, fields: Json, metadata: object = {}) {
  const object = structuredClone({
    ...old,
    metadata: { ...old.metadata, ...metadata },
    spec: { ...spec(old), ...fields },
  });
  strategy.prepareForUpdate(object, old, context);
  return { object, errors: strategy.validateUpdate(object, old).map(formatFieldError) };
}

await t.test(
  'the resize and ephemeralcontainers subresources ignore changes to metadata and other fields',
  async (t) => {
    const { object: old } = create('Pod', { ...pod(), metadata: { labels: { app: 'a' } } });
    const managedFields = [{ manager: 'kubectl' }];
    for (const strategy of [resizeStrategy, ephemeralContainersStrategy])
      t.same(write(strategy, old, { hostPID: true }, { labels: { app: 'b' }, finalizers: ['a/b'], managedFields }), {
        object: { ...old, metadata: { ...old.metadata, managedFields } },
        errors: [],
      });
  },
);

await t.test('a mirror pod can neither be resized nor get ephemeral containers', async (t) => {
  const metadata = { annotations: { [mirrorAnnotation]: 'hash' } };
  const { object: old } = create('Pod', { ...pod({ nodeName: 'n' }), metadata });
  t.match(write(resizeStrategy, old, {}).errors, [/Forbidden: static pods cannot be resized$/u]);
  t.match(write(ephemeralContainersStrategy, old, {}).errors, [
    /Forbidden: static pods do not support ephemeral containers$/u,
  ]);
});

await t.test('a resize may not remove or reorder containers', async (t) => {
  const { object: old } = create('Pod', pod({ containers: [container({ name: 'a' }), container({ name: 'b' })] }));
  const [a, b] = spec(old)['containers'] as Json[];
  const errorsOf = (...containers: unknown[]): string[] => write(resizeStrategy, old, { containers }).errors;
  const removed = 'spec.containers: Forbidden: containers may not be added or removed on resize';
  t.same(errorsOf(a), [removed]);
  t.match(errorsOf({ ...a, name: 'a,b' }), [/^spec\.containers\[0\]\.name: Invalid value: "a,b"/u, removed]);
  t.same(
    errorsOf(b, a),
    [0, 1].map((i) => `spec.containers[${i}].name: Forbidden: containers may not be renamed or reordered on resize`),
  );
});
