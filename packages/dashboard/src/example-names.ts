/** The built-in example. The names must match examples/dashboard.yaml and the ClusterRole `system:dashboard-example`. */
export const example = {
  namespace: 'naru-demo',
  deployment: 'hello',
  container: 'hello',
  host: 'hello.localhost',
  images: ['naru.dev/hello:1', 'naru.dev/hello:2', 'naru.dev/hello:3'],
  replicasMax: 20,
} as const;
