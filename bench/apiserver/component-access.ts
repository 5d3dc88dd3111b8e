import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { TOKEN, type ApiSystem } from './api-system.ts';

/** Lifts the client rate limit of kube-scheduler and kube-controller-manager. naru's components have none. */
export const unlimitedClientFlags = ['--kube-api-qps=100000', '--kube-api-burst=100000'] as const;

/** Writes an administrator's kubeconfig for the system's first API server. @returns its path */
export async function writeKubeconfig({ dir, url }: ApiSystem): Promise<string> {
  const path = join(dir, 'admin.kubeconfig');
  const kubeconfig = {
    apiVersion: 'v1',
    kind: 'Config',
    clusters: [{ name: 'bench', cluster: { server: url, 'certificate-authority': join(dir, 'ca.crt') } }],
    users: [{ name: 'bench', user: { token: TOKEN } }],
    contexts: [{ name: 'bench', context: { cluster: 'bench', user: 'bench' } }],
    'current-context': 'bench',
  };
  await writeFile(path, JSON.stringify(kubeconfig));
  return path;
}
