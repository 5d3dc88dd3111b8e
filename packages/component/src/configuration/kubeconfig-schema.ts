/** The entries of a kubeconfig. Only those of the chosen context are validated, and unknown fields are ignored. */
import { jsonSchema } from './json-schema.ts';

const { boolean, named, object, string } = jsonSchema;

export const clusterSchema = named(
  'kubeconfig-cluster',
  object({
    server: string,
    'certificate-authority': string,
    'certificate-authority-data': string,
    'insecure-skip-tls-verify': boolean,
    'tls-server-name': string,
  }),
);

export const userSchema = named(
  'kubeconfig-user',
  object({
    'client-certificate': string,
    'client-certificate-data': string,
    'client-key': string,
    'client-key-data': string,
    token: string,
    tokenFile: string,
  }),
);

export const contextSchema = named('kubeconfig-context', object({ cluster: string, user: string, namespace: string }));
