import t from '@naru/testkit/tap';
import { context, objectOf, spec, strategyOf } from './strategy-fixture.ts';

await t.test(
  "a new CSR records the authenticated user's identity in place of the one that the client sent",
  async (t) => {
    const kind = 'CertificateSigningRequest';
    const identityFor = (user: typeof context.user): unknown => {
      const object = objectOf(kind, { spec: { username: 'x', uid: 'x', groups: ['x'], extra: { x: ['x'] } } });
      strategyOf(kind).prepareForCreate?.(object, { ...context, user });
      return spec(object);
    };
    t.same(identityFor(context.user), { username: 'alice', groups: ['devs'] });
    const details = { uid: '7', extra: { scopes: ['a'] } };
    t.same(identityFor({ ...context.user, ...details }), { username: 'alice', groups: ['devs'], ...details });
  },
);
