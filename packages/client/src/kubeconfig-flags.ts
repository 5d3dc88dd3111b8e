import type { FlagTable } from '@naru/component';

/** The flags that `apiAccessFromFlags` converts. */
export const kubeconfigFlags = {
  kubeconfig: { type: 'string', description: 'Path to a kubeconfig file with the API server address and credentials.' },
  master: { type: 'string', description: 'URL of the API server; overrides the one in the kubeconfig.' },
} as const satisfies FlagTable;
