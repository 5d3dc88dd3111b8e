import type { FlagTable } from '@naru/component';

export const apiServersFlag = {
  'api-servers-file': {
    type: 'string',
    description:
      "File with the URLs of further API servers, one per line, which is reloaded when it changes and need not exist. They are used while the kubeconfig's server is not ready.",
  },
} as const satisfies FlagTable;

/** The flags that `apiAccessFromFlags` converts. */
export const kubeconfigFlags = {
  kubeconfig: { type: 'string', description: 'Path to a kubeconfig file with the API server address and credentials.' },
  master: { type: 'string', description: 'URL of the API server; overrides the one in the kubeconfig.' },
  ...apiServersFlag,
} as const satisfies FlagTable;
