/** Updates of a gated pod's scheduling constraints, and of a pod's host addresses. */
import { formatFieldError } from '@naru/api';
import t from '@naru/testkit/tap';
import { validatePodStatusUpdate } from '../../src/registry/strategies/core/pod-status.ts';
import { checkUpdates, create, pod, spec, type UpdateCase } from './strategy-fixture.ts';

await t.test("a gated pod's nodeSelector may gain keys, but not change or lose them", async (t) => {
  const gated = pod({ schedulingGates: [{ name: 'g' }], nodeSelector: { a: '1' } });
  const to = (nodeSelector: object, errors: readonly string[]): UpdateCase => [
    'Pod',
    gated,
    (object) => void (spec(object)['nodeSelector'] = nodeSelector),
    errors,
  ];
  const rejected = (value: string): string =>
    `spec.nodeSelector: Invalid value: ${value}: only additions to spec.nodeSelector are allowed (no mutations or deletions)`;
  checkUpdates(t, [
    to({ a: '1', b: '2' }, []),
    to({ a: '2' }, [rejected('{"a":"2"}')]),
    to({ b: '1' }, [rejected('{"b":"1"}')]),
  ]);
});

await t.test('the first of status.hostIPs must equal status.hostIP', async (t) => {
  const { object: old } = create('Pod', pod());
  const errorsOf = (hostIP: string, ...ips: string[]): string[] => {
    const status = { ...(old['status'] as object), hostIP, hostIPs: ips.map((ip) => ({ ip })) };
    return validatePodStatusUpdate({ ...old, status }, old).map(formatFieldError);
  };
  t.same(errorsOf('10.0.0.1'), []);
  t.same(errorsOf('10.0.0.1', '10.0.0.1', 'fd00::1'), []);
  t.same(errorsOf('10.0.0.1', 'fd00::1', '10.0.0.1'), [
    'status.hostIPs[0].ip: Invalid value: "fd00::1": must be equal to `hostIP`',
  ]);
});
