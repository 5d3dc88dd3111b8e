import type { Service } from '@naru/api';
import t from '@naru/testkit/tap';
import { AddressClaims } from '../src/plan/address-claims.ts';
import { checkService } from '../src/plan/checked-service.ts';
import {
  checkedAddress,
  checkedRange,
  checkedUnicastAddress,
  type Address,
  type Port,
} from '../src/plan/checked-values.ts';
import { planService } from '../src/plan/service-plan.ts';
import { newService } from './fixtures.ts';

await t.test('addresses and CIDRs become canonical, or are rejected', (t) => {
  const valid = { '010.001.0.00': '10.1.0.0', '::ffff:10.0.0.1': '10.0.0.1', 'FD00:0::0A': 'fd00::a' };
  t.same(Object.keys(valid).map(checkedAddress), Object.values(valid));
  for (const text of ['', '10.0.0', '10.0.0.256', '10.0.0.1 ', '10.0.0.1\n', 'fe80::1%eth0', 'db.example'])
    t.equal(checkedAddress(text), undefined, JSON.stringify(text));
  for (const text of ['0.0.0.0', '::', '239.1.1.1', '255.255.255.255', 'ff02::1', 'fe80::1'])
    t.equal(checkedUnicastAddress(text), undefined, text);
  const ranges = { ' 10.1.2.3/16 ': '10.1.0.0/16', '010.0.0.0/08': '10.0.0.0/8', '::ffff:10.0.0.0/104': '10.0.0.0/8' };
  t.same(Object.keys(ranges).map(checkedRange), Object.values(ranges));
  t.same(['10.0.0.0', '10.0.0.0/33', '10.0.0.0/8 }'].map(checkedRange), [undefined, undefined, undefined]);
  t.end();
});

await t.test('source ranges come from the field, else the annotation, and invalid ones admit no client', (t) => {
  const rangesOf = (loadBalancerSourceRanges: string[], annotation: string) => {
    const service = newService({
      type: 'LoadBalancer',
      clusterIPs: ['10.96.0.1', 'fd00::1'],
      loadBalancerSourceRanges,
    });
    service.metadata.annotations = { 'service.beta.kubernetes.io/load-balancer-source-ranges': annotation };
    const plans = planService({ service, slices: [], node: { name: 'node-1', zone: undefined } });
    return plans.map(({ sourceRanges }) => sourceRanges?.join() ?? 'all');
  };
  t.same(rangesOf([], ' '), ['all', 'all']);
  t.same(rangesOf([], '10.1.0.0/16, fd00::/8'), ['10.1.0.0/16', 'fd00::/8']);
  t.same(rangesOf(['10.2.0.0/16'], '10.1.0.0/16'), ['10.2.0.0/16', 'all']);
  t.same(rangesOf([], '10.1.0.0/16,office'), ['10.1.0.0/16', '']);
  t.same(rangesOf(['10.1.0.0'], ''), ['', '']);
  t.end();
});

await t.test('an address goes to a NodePort, then a load balancer, then the oldest external IP', (t) => {
  const claims = new AddressClaims();
  const address = '192.0.2.1' as Address;
  const set = (name: string, created: string, spec: NonNullable<Service['spec']>): string[] => {
    const service = newService({ clusterIP: `10.96.0.${created}`, ports: [{ port: 30_080 }], ...spec });
    service.status = { loadBalancer: { ingress: [{ ip: address }] } };
    return [...claims.set(name, { ...checkService(service), created })].toSorted();
  };
  const claim = { kind: 'externalIP', address, protocol: 'TCP', port: 30_080 as Port } as const;
  const owners = (): string[] =>
    ['young', 'old', 'balancer'].filter((name) => claims.conflict(name, claim, { isNodeAddress: true }) === undefined);
  set('young', '2', { externalIPs: [address] });
  t.same(
    set('old', '1', { externalIPs: [address] }),
    ['old', 'young'],
    'the Services that claim the same address are planned again',
  );
  t.same(owners(), ['old']);
  t.same(set('old', '1', { externalIPs: [address] }), [], 'an unchanged claim replans no Service');
  set('balancer', '3', { type: 'LoadBalancer' });
  t.same(owners(), ['balancer']);
  t.same(set('nodePort', '4', { type: 'NodePort', ports: [{ port: 80, nodePort: 30_080 }] }), [
    'balancer',
    'old',
    'young',
  ]);
  t.same(owners(), []);
  t.end();
});
