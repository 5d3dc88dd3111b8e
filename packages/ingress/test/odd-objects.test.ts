// Whatever Ingresses, Services and EndpointSlices exist, a healthy neighbour is served.
import { endpointSlices, ingresses, services, type KubeObject, type Resource } from '@naru/api';
import { oddObjects } from '@naru/testkit';
import fc from 'fast-check';
import t from '@naru/testkit/tap';
import { propertyRuns, scaled, slow, testSeed } from '@naru/testkit/scale';
import { RouteTable } from '../src/plan/ingress/route-table.ts';
import { endpointsOf } from '../src/plan/request/endpoints.ts';
import { IngressFixture, rule } from './ingress-fixture.ts';

const hosts = ['a.odd.invalid', 'b.odd.invalid', 'c.odd.invalid'];
const paths = ['/', '/a/b%20c?d', '/%ED%95%9C%EA%B8%80', '/%zz', '/aaa'];

await t.test('odd objects yield only checked endpoints, and never reach the error boundary', (t) => {
  const { ingress, service, endpointSlice } = oddObjects();
  const { failed, counterexample, errorInstance } = fc.check(
    fc.property(fc.array(ingress, { maxLength: 4 }), service, fc.array(endpointSlice), (objects, target, slices) => {
      const table = new RouteTable(objects);
      for (const host of hosts) for (const path of paths) table.match(host, path);
      const addresses = (target.spec?.ports ?? []).flatMap(
        ({ port }) => endpointsOf(target, slices, port)?.addresses ?? [],
      );
      return (
        addresses.every(
          (each) => /^(?:[\d.]+|\[[\da-f:]+\]):[1-9]\d*$/u.test(each) && URL.canParse(`http://${each}`),
        ) && table.ingresses.every((each) => table.warningsOf(each).every(({ reason }) => reason !== 'InvalidIngress'))
      );
    }),
    propertyRuns(200),
  );
  t.notOk(failed, `seed ${testSeed}`, { counterexample, errorInstance });
  t.end();
});

await t.test('a healthy neighbour is served beside odd objects, whose requests all get an answer', slow, async (t) => {
  // Names resolve to nothing, and every well-formed endpoint is this test's backend.
  const externalNames = { allowedCidrs: [], resolve: async () => await Promise.resolve([]) };
  await using fixture = await IngressFixture.start({ externalNames });
  await fixture.service('healthy');
  await fixture.apply('healthy', { rules: [rule('healthy.test', { '/': 'healthy' })] });
  const odd = oddObjects({ backend: { address: '127.0.0.1', port: await fixture.echo('odd') } });
  await fixture.service('a', [await fixture.echo('odd')], 'odd');
  const clusters = fc.record({
    ingress: fc.array(odd.ingress, { minLength: 1, maxLength: 4 }),
    service: fc.array(odd.service, { maxLength: 3 }),
    slice: fc.array(odd.endpointSlice, { maxLength: 4 }),
  });
  const statuses = new Set<number>();
  const hasBothOutcomes = (): boolean => statuses.has(200) && statuses.has(503);
  for (const [run, { ingress, service, slice }] of fc.sample(clusters, propertyRuns(20, 100)).entries()) {
    // Few odd Ingresses can be served, so a small run continues until it has seen one.
    if (run >= scaled(20) && hasBothOutcomes()) break;
    await using created = new AsyncDisposableStack();
    const create = async (resource: Resource, objects: readonly KubeObject[]): Promise<void> => {
      for (const object of objects) {
        const { name = '', namespace = '', resourceVersion: _, ...rest } = object.metadata;
        if ((await fixture.client.get(resource, name, { namespace }).catch(() => undefined)) !== undefined) continue;
        await fixture.client.create(resource, { ...object, metadata: { ...rest, name, namespace } });
        created.defer(async () => {
          await fixture.client.delete(resource, name, { namespace });
        });
      }
    };
    await create(services, service);
    await create(endpointSlices, slice);
    await create(ingresses, ingress);
    // Lets the controller compute the warning events.
    await fixture.clock.advance(500);
    await fixture.apply(`later-${run}`, { rules: [rule(`later-${run}.test`, { '/': 'healthy' })] });
    const headers = { origin: 'https://a.odd.invalid', authorization: 'Basic YTph', cookie: 'route=x' };
    for (const host of hosts)
      for (const { status } of await Promise.all(paths.map(async (path) => await fixture.get(host, path, { headers }))))
        statuses.add(status);
    for (const host of ['healthy.test', `later-${run}.test`])
      t.equal((await fixture.get(host)).seen?.service, 'healthy', `seed ${testSeed}, run ${run}`);
  }
  t.ok(hasBothOutcomes(), 'some odd Ingresses are served, and some are refused');
  t.notOk(statuses.has(500), 'no internal error');
});
