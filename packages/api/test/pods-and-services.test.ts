import t from '@naru/testkit/tap';
import {
  allContainers,
  clusterIPsOf,
  initAndRegularContainers,
  isHeadless,
  longRunningContainers,
  podQosClass,
  type Container,
} from '@naru/api';

const names = (containers: readonly Container[]): string[] => containers.map(({ name }) => name);

await t.test('the containers of a pod are listed by type', (t) => {
  const spec = {
    initContainers: [{ name: 'init' }, { name: 'sidecar', restartPolicy: 'Always' }],
    containers: [{ name: 'app' }],
    ephemeralContainers: [{ name: 'debug' }],
  };
  t.same(names(allContainers(spec)), ['init', 'sidecar', 'app', 'debug']);
  t.same(names(initAndRegularContainers(spec)), ['init', 'sidecar', 'app']);
  t.same(names(longRunningContainers(spec)), ['app', 'sidecar']);
  t.same(allContainers({}), []);
  t.end();
});

await t.test('the QoS class ignores ephemeral containers, and prefers pod-level resources', (t) => {
  const limits = { cpu: '1', memory: '1Gi' };
  const resources = { limits, requests: limits };
  const containers = [{ name: 'app', resources }];
  t.equal(podQosClass({ containers, ephemeralContainers: [{ name: 'debug' }] }), 'Guaranteed');
  t.equal(podQosClass({ containers, initContainers: [{ name: 'init' }] }), 'Burstable');
  t.equal(podQosClass({ containers: [{ name: 'app' }], resources }), 'Guaranteed');
  t.equal(podQosClass({ containers: [{ name: 'app' }] }), 'BestEffort');
  t.end();
});

await t.test('the cluster IPs of a Service are read from its spec', (t) => {
  for (const [spec, headless, ips] of [
    [{}, false, []],
    [{ clusterIP: 'None' }, true, []],
    [{ clusterIPs: ['None'] }, true, []],
    [{ clusterIP: '10.0.0.1', clusterIPs: [] }, false, ['10.0.0.1']],
    [{ clusterIP: '10.0.0.1', clusterIPs: ['10.0.0.1', 'fd00::1'] }, false, ['10.0.0.1', 'fd00::1']],
  ] as const)
    t.same([isHeadless(spec), clusterIPsOf(spec)], [headless, ips], JSON.stringify(spec));
  t.end();
});
