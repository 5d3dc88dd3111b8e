import { wellKnownLabels, type Node } from '@naru/api';
import t from '@naru/testkit/tap';
import { assignZones } from '../../src/endpointslice/plan/topology-hints.ts';

await t.test('a zone without endpoints gets hints from several zones, each giving only its surplus', async (t) => {
  const nodes = ['a', 'b', 'c'].map((zone): Node => ({
    apiVersion: 'v1',
    kind: 'Node',
    metadata: { labels: { [wellKnownLabels.zone]: zone } },
    status: { allocatable: { cpu: '1' }, conditions: [{ type: 'Ready', status: 'True' }] },
  }));
  const endpoints = 'aaaaabbbb'.split('').map((zone) => ({ zone, hint: undefined }));
  t.same(assignZones(endpoints, nodes), { zones: 'ccaaacbbb'.split('') });
});
