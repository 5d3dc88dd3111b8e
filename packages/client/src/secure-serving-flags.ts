/** The flags of the HTTPS health and metrics port of the scheduler and the controller manager. */
import { isIP } from 'node:net';
import {
  invalidArgument,
  parseBindAddress,
  readKeyPairFlags,
  readTlsFlags,
  realTime,
  UsageError,
  type DynamicTls,
  type Environment,
  type FlagTable,
  type FlagValues,
  type HostPort,
} from '@naru/component';
import { followKubeconfig } from './kubeconfig.ts';
import type { SecureServingOptions } from './secure-serving.ts';

const healthPaths = ['/healthz', '/readyz', '/livez'];

export const servingCertificateFlags = {
  'tls-cert-file': { type: 'string', description: 'Serving certificate; default: a self-signed one.' },
  'tls-private-key-file': { type: 'string', description: 'Private key for --tls-cert-file.' },
} as const satisfies FlagTable;

/** None has a default in the table, because setting any of them is what switches the port to HTTPS. */
export const secureServingFlags = {
  'secure-port': {
    type: 'integer',
    min: 0,
    max: 65_535,
    description:
      'Port for health checks and /metrics over HTTPS; 0 disables it. This flag, --bind-address and the TLS, authentication and authorization flags each replace the default --healthz-bind-address with HTTPS on its port.',
  },
  'bind-address': { type: 'string', description: 'IP address that --secure-port listens on; default: 0.0.0.0.' },
  ...servingCertificateFlags,
  'cert-dir': {
    type: 'string',
    description: 'Directory in which the self-signed certificate is kept; default: it is kept in memory.',
  },
  'authentication-kubeconfig': {
    type: 'string',
    description:
      'Kubeconfig for verifying bearer tokens with TokenReview, and for reading client CAs from the ConfigMap extension-apiserver-authentication.',
  },
  'client-ca-file': {
    type: 'string',
    description: "CA bundle that verifies client certificates; default: the API server's.",
  },
  'requestheader-client-ca-file': {
    type: 'string',
    description:
      "CA bundle of front proxies, which name the user in X-Remote-User, X-Remote-Group and X-Remote-Extra-*; default: the API server's front proxy settings.",
  },
  'requestheader-allowed-names': {
    type: 'list',
    description: 'With --requestheader-client-ca-file, the common names that a front proxy may have; default: any.',
  },
  'authorization-kubeconfig': {
    type: 'string',
    description:
      'Kubeconfig for authorizing requests with SubjectAccessReview. Without it, only the group system:masters may read /metrics.',
  },
  'authorization-always-allow-paths': {
    type: 'list',
    description: `Paths that need no authorization; a final * matches any suffix. Default: ${healthPaths.join()}.`,
  },
} as const satisfies FlagTable;

type Values = FlagValues<typeof secureServingFlags>;

/**
 * Decides between plain HTTP and HTTPS, and reads the files that the flags name. Both are served if `--healthz-bind-address` has
 * another value than `defaultAddress`.
 * @throws UsageError
 */
export async function healthServingOf(
  values: Values & { readonly 'healthz-bind-address': string },
  { name, defaultAddress }: { readonly name: string; readonly defaultAddress: string },
  environment: Pick<Environment, 'clock' | 'logger' | 'signal'>,
): Promise<{ readonly healthz: HostPort | undefined; readonly secureServing: SecureServingOptions | undefined }> {
  const plain = parseBindAddress(values, 'healthz-bind-address');
  if (Object.keys(secureServingFlags).every((flag) => values[flag as keyof Values] === undefined))
    return { healthz: plain, secureServing: undefined };
  const healthz = values['healthz-bind-address'] === defaultAddress ? undefined : plain;
  const { 'secure-port': port = Number(defaultAddress.split(':').at(-1)), 'bind-address': host = '0.0.0.0' } = values;
  if (isIP(host) === 0) throw invalidArgument('bind-address', host, 'must be an IP address');
  if (port === 0) return { healthz, secureServing: undefined };
  const alwaysAllowPaths = values['authorization-always-allow-paths'] ?? healthPaths;
  const misplaced = alwaysAllowPaths.find((path) => path.slice(0, -1).includes('*'));
  if (misplaced !== undefined)
    throw invalidArgument('authorization-always-allow-paths', misplaced, 'only a final * is allowed');
  const authority = async (ca: 'client-ca-file' | 'requestheader-client-ca-file') =>
    (values[ca] ?? '') === '' ? undefined : await readTlsFlags(values, { ca });
  const access = async (flag: 'authentication-kubeconfig' | 'authorization-kubeconfig') =>
    await readFlag(values, flag, async (path) => await followKubeconfig(path, environment));
  return {
    healthz,
    secureServing: {
      host,
      port,
      tls: await servingCertificate(values, { name, now: () => realTime(environment.clock).now() }),
      clientCA: await authority('client-ca-file'),
      frontProxyCA: await authority('requestheader-client-ca-file'),
      frontProxyNames: values['requestheader-allowed-names'] ?? [],
      authentication: await access('authentication-kubeconfig'),
      authorization: await access('authorization-kubeconfig'),
      alwaysAllowPaths,
    },
  };
}

type PathFlag = Extract<keyof Values, `${string}-${'file' | 'kubeconfig' | 'dir'}`>;

/** Undefined if the flag is unset or empty. @throws UsageError that names the flag */
async function readFlag<T>(
  values: Partial<Values>,
  flag: PathFlag,
  read: (path: string) => Promise<T>,
): Promise<T | undefined> {
  const path = values[flag] ?? '';
  try {
    return path === '' ? undefined : await read(path);
  } catch (error) {
    throw new UsageError(`--${flag}: ${(error as Error).message.replace(/^--kubeconfig /u, '')}`, { cause: error });
  }
}

async function servingCertificate(
  values: Values,
  { name, now }: { readonly name: string; readonly now: () => number },
): Promise<DynamicTls> {
  const given = await readKeyPairFlags(values, 'tls-cert-file', 'tls-private-key-file');
  if (given !== undefined) return given;
  const { renewingCertificate, storedServingCertificate } = await import('@naru/component/self-signed-certificate');
  const subject = { commonName: 'localhost', dnsNames: ['localhost'], ipAddresses: ['127.0.0.1'], nowMs: now() };
  return (
    (await readFlag(values, 'cert-dir', async (dir) => await storedServingCertificate({ dir, name }, subject, now))) ??
    (await renewingCertificate(() => subject, now))
  );
}
