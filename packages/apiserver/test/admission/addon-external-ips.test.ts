import { addonNames, services } from '@naru/api';
import t from '@naru/testkit/tap';
import { addonRestriction } from '../../src/admission/addon-restriction.ts';
import { admit, cluster } from '../admission-fixture.ts';

await t.test("an add-on may keep or clear its Service's external IPs, but not set or change them", async (t) => {
  const service = (externalIPs: readonly string[]) => ({
    metadata: { name: addonNames.ingress.service, namespace: 'kube-system' },
    spec: { externalIPs },
  });
  const update = async (before: readonly string[], after: readonly string[]): Promise<unknown> =>
    await admit([addonRestriction], cluster(), {
      resource: services,
      operation: 'UPDATE',
      user: { name: 'system:ingress', groups: [] },
      oldObject: service(before),
      object: service(after),
    });
  await t.resolves(update(['192.0.2.1'], ['192.0.2.1']));
  await t.resolves(update(['192.0.2.1'], []));
  await t.rejects(update([], ['192.0.2.1']), { code: 403 });
  await t.rejects(update(['192.0.2.1'], ['192.0.2.2']), { code: 403 });
});
