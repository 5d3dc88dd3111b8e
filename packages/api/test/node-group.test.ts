import t from '@naru/testkit/tap';
import { formatNodeGroup, nodesOfGroups, parseNodeGroup, type NodeGroup } from '../src/naru/node-group.ts';

await t.test('a group is parsed in any order of its fields, and formatted back', async (t) => {
  const text =
    'count=2,name=gpu,zone=a,zone=b,label=x.io/k=v,label=e=,taint=t=1:NoSchedule,taint=u:NoExecute,capacity=x.io/gpu=4';
  const group = parseNodeGroup(text) as NodeGroup;
  t.strictSame(group, {
    count: 2,
    name: 'gpu',
    zones: ['a', 'b'],
    labels: { 'x.io/k': 'v', e: '' },
    taints: [
      { key: 't', value: '1', effect: 'NoSchedule' },
      { key: 'u', effect: 'NoExecute' },
    ],
    capacity: { 'x.io/gpu': '4' },
  });
  t.equal(formatNodeGroup(group), text);
  t.equal(formatNodeGroup(parseNodeGroup('name=a,count=1') as NodeGroup), 'count=1,name=a');
});

await t.test('an invalid group is refused with the reason', async (t) => {
  for (const [text, problem] of [
    ['name=a', /^must be count=N/u],
    ['count=1,count=2', /^must be count=N/u],
    ['count=1.5', /^must be count=N/u],
    ['count=1,cpu=4', /^must be count=N/u],
    ['count=5001', /^count must be an integer from 0 to 5000$/u],
    ['count=1,name=A', /^name "A": a lowercase RFC 1123 label/u],
    [`count=1,name=${'a'.repeat(59)}`, /^name must be no more than 58 characters$/u],
    ['count=1,zone=', /^a zone needs a name$/u],
    ['count=1,label=a', /^a label must be KEY=VALUE$/u],
    ['count=1,label=a=b c', /^label value "b c": /u],
    ['count=1,taint=a=b:Never', /^a taint must be /u],
    ['count=1,taint=a=b:NoSchedule,taint=a=c:NoSchedule', /^duplicate taint a$/u],
    ['count=1,capacity=cpu=many', /^a capacity must be /u],
    ['count=1,capacity=cpu=-1', /^a capacity must be /u],
    ['count=1,capacity=x.io/gpu=0.5', /^capacity of x.io\/gpu must be an integer$/u],
  ] as const)
    t.match(parseNodeGroup(text), problem, text);
});

await t.test('groups with one name share a sequence, and each spreads over its zones', async (t) => {
  const nodes = nodesOfGroups([{ count: 2 }, { count: 3, name: 'gpu', zones: ['a', 'b'] }, { count: 1, zones: ['c'] }]);
  t.strictSame(
    nodes.map(({ name, labels }) => `${name} ${labels['topology.kubernetes.io/zone']}`),
    ['node-1 zone-1', 'node-2 zone-2', 'gpu-1 a', 'gpu-2 b', 'gpu-3 a', 'node-3 c'],
  );
});
