import { formatFieldError } from '@naru/api';
import { validateVolumes } from '@naru/api/rules';
import t from '@naru/testkit/tap';

const errorsOf = (source: object): string[] =>
  validateVolumes('volumes', [{ name: 'v', ...source }]).map(formatFieldError);

await t.test('an iSCSI name must be in iqn, eui or naa format', async (t) => {
  const errorsOfName = (iqn: string): string[] => errorsOf({ iscsi: { targetPortal: 'portal:3260', iqn, lun: 0 } });
  for (const name of ['iqn.2015-02.example.com:test', `eui.${'0'.repeat(16)}`, `naa.${'0'.repeat(32)}`])
    t.same(errorsOfName(name), [], name);
  for (const name of ['iqn.2015-02.example.com', 'eui.0123', `naa.${'0'.repeat(16)}`])
    t.same(errorsOfName(name), [`volumes[0].iscsi.iqn: Invalid value: "${name}": must be valid format`], name);
  t.same(errorsOfName('disk'), [
    'volumes[0].iscsi.iqn: Invalid value: "disk": must be valid format starting with iqn, eui, or naa',
  ]);
});

await t.test('the secretRef of a Cinder volume is optional, but needs a name', async (t) => {
  t.same(errorsOf({ cinder: { volumeID: 'id' } }), []);
  t.same(errorsOf({ cinder: { volumeID: 'id', secretRef: { name: 's' } } }), []);
  t.same(errorsOf({ cinder: { volumeID: 'id', secretRef: {} } }), ['volumes[0].cinder.secretRef.name: Required value']);
});
