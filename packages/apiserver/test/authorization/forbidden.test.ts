import t from '@naru/testkit/tap';
import { newForbiddenRequest } from '../../src/authorization/forbidden.ts';
import { attributes } from './attributes.ts';

await t.test("the details of a 403 have the request's resource, and its name and group if it has them", async (t) => {
  const detailsOf = (changes: Parameters<typeof attributes>[0]): unknown =>
    newForbiddenRequest(attributes(changes), '').status.details;
  t.same(detailsOf({}), { kind: 'pods' });
  t.same(detailsOf({ group: 'batch', resource: 'jobs', name: 'j' }), { name: 'j', group: 'batch', kind: 'jobs' });
  t.same(detailsOf({ isResourceRequest: false, path: '/metrics' }), {});
});
