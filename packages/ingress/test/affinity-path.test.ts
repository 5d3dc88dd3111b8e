import t from '@naru/testkit/tap';
import { RouteTable } from '../src/plan/ingress/route-table.ts';

await t.test("an affinity cookie has its rule's path, unless a semicolon in it would end the attribute", async (t) => {
  const cookiePathOf = (path: string): string | undefined => {
    const backend = { service: { name: 's', port: { number: 80 } } };
    const annotations = { 'nginx.ingress.kubernetes.io/affinity': 'cookie' };
    const table = new RouteTable([
      {
        apiVersion: 'networking.k8s.io/v1',
        kind: 'Ingress',
        metadata: { name: 'i', namespace: 'ns', uid: 'i', annotations },
        spec: { rules: [{ host: 'a.example', http: { paths: [{ path, pathType: 'Exact', backend }] } }] },
      },
    ]);
    return table.match('a.example', path)?.affinity?.path;
  };
  t.equal(cookiePathOf('/app'), '/app');
  t.equal(cookiePathOf('/app;Secure'), '/');
});
