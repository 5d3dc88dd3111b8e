/** The controllers' features that no example uses. */
import { eventually } from '@naru/testkit';
import type { Test } from '@naru/testkit/tap';
import type { Installation } from './installation.ts';

export async function testControllers(t: Test, installation: Installation): Promise<void> {
  await installation.apply(`
apiVersion: batch/v1
kind: Job
metadata: { name: fatal }
spec:
  podFailurePolicy: { rules: [{ action: FailJob, onExitCodes: { operator: In, values: [42] } }] }
  template:
    spec: { restartPolicy: Never, containers: [{ name: main, image: host, command: [sh, -c, 'exit 42'] }] }
---
apiVersion: v1
kind: Service
metadata: { name: manual }
spec: { clusterIP: None, ports: [{ port: 80 }] }
---
apiVersion: v1
kind: Endpoints
metadata: { name: manual }
subsets: [{ addresses: [{ ip: 192.0.2.7 }], ports: [{ port: 80 }] }]
---
apiVersion: v1
kind: Service
metadata: { name: near }
spec: { selector: { app: hello }, ports: [{ port: 8080 }], trafficDistribution: PreferSameNode }`);
  const endpointOf = async (service: string, path: string): Promise<string> =>
    await eventually(
      async () =>
        (await installation.field(
          `endpointslices -l kubernetes.io/service-name=${service}`,
          `..endpoints[0]${path}`,
        )) || false,
    );

  await t.test('a pod failure policy fails its Job', async (t) => {
    await installation.sh('kubectl wait --for=condition=Failed job/fatal --timeout=120s');
    t.equal(await installation.field('job fatal', '.status.conditions[0].reason'), 'PodFailurePolicy');
  });

  await t.test('EndpointSlices mirror Endpoints, and have topology hints', async (t) => {
    t.equal(await endpointOf('manual', '.addresses[0]'), '192.0.2.7');
    t.equal(await endpointOf('near', '.hints.forNodes[0].name'), 'node-1');
  });
}
