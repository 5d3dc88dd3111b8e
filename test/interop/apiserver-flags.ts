import { join } from 'node:path';

/** The flags that start both kube-apiserver and naru's API server on loopback. */
export function apiserverFlags(options: {
  readonly port: number;
  readonly etcdServers: string;
  /** As `Node,RBAC`. */
  readonly authorizationMode: string;
  /** Contains `ca.crt`, `apiserver.crt`, `apiserver.key`, `sa.key` and `tokens.csv`. Default: the working directory. */
  readonly dir?: string;
}): readonly string[] {
  const file = (name: string): string => join(options.dir ?? '', name);
  return [
    `--etcd-servers=${options.etcdServers}`,
    `--secure-port=${options.port}`,
    '--bind-address=127.0.0.1',
    '--service-account-issuer=https://kubernetes.default.svc',
    `--service-account-signing-key-file=${file('sa.key')}`,
    `--service-account-key-file=${file('sa.key')}`,
    `--client-ca-file=${file('ca.crt')}`,
    `--tls-cert-file=${file('apiserver.crt')}`,
    `--tls-private-key-file=${file('apiserver.key')}`,
    `--token-auth-file=${file('tokens.csv')}`,
    `--authorization-mode=${options.authorizationMode}`,
    '--service-cluster-ip-range=10.0.0.0/16',
  ];
}
