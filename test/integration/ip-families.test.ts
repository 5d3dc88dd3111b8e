// Test clusters with IPv6.
import { familyOf, podIPsOf, type EndpointSlice, type Node, type Pod, type Service } from '@naru/api';
import { startCluster } from 'naru';
import { slow } from '@naru/testkit/scale';
import t from '@naru/testkit/tap';

const manifest = `
apiVersion: v1
kind: Pod
metadata: { name: web, labels: { app: web } }
spec: { containers: [{ name: web, image: web }] }
---
apiVersion: v1
kind: Service
metadata: { name: web }
spec: { type: LoadBalancer, ipFamilyPolicy: PreferDualStack, selector: { app: web }, ports: [{ port: 80 }] }`;

for (const [ipFamily, families, options] of [
  ['dual', ['IPv4', 'IPv6'], {}],
  ['ipv6', ['IPv6'], slow],
] as const)
  await t.test(
    `${ipFamily}: nodes, pods, Services and endpoints have an address in each family`,
    options,
    async (t) => {
      await using cluster = await startCluster({ ipFamily });
      await cluster.apply(manifest);
      const pod = await cluster.waitFor<Pod>('Pod/web', ({ status }) => status?.phase === 'Running');
      await cluster.advance('2s');
      const [node, service] = [await cluster.get<Node>('Node/node-1'), await cluster.get<Service>('Service/web')];
      const lists = {
        podCIDRs: node.spec?.podCIDRs,
        podIPs: podIPsOf(pod),
        hostIPs: pod.status?.hostIPs?.map(({ ip }) => ip),
        clusterIPs: service.spec?.clusterIPs,
        balancerIPs: service.status?.loadBalancer?.ingress?.map(({ ip = '' }) => ip),
      };
      for (const [name, list] of Object.entries(lists)) t.same(list?.map(familyOf), families, name);
      const slices = await cluster.list<EndpointSlice>('EndpointSlice');
      const endpointsOf = (name: string): string[] =>
        slices
          .filter(({ metadata }) => metadata.labels?.['kubernetes.io/service-name'] === name)
          .flatMap(({ endpoints = [] }) => endpoints.flatMap(({ addresses }) => addresses))
          .toSorted();
      t.same(endpointsOf('web'), podIPsOf(pod));
      t.same(endpointsOf('kubernetes').map(familyOf), families.slice(0, 1));
    },
  );
