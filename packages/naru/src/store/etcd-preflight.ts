/** Preflight checks of an external etcd. `naru up` runs them before it starts or changes anything. */
import { checkTls, readTlsFiles, UsageError, type TlsMaterial } from '@naru/component';
import { prefixRangeEnd } from '@naru/etcd';
import { checkEndpoint, EtcdClient, type EndpointProblem } from '@naru/etcd-client';
import { RefusedError } from '../base/errors.ts';
import type { ControlPlane } from '../machine/machine.ts';
import type { EtcdOptions } from '../spec/options.ts';
import { flagValue } from '../spec/process-spec.ts';

/** Endpoint problems that can resolve without a configuration change. */
const transient: readonly EndpointProblem['cause'][] = ['unreachable', 'unavailable', 'learner'];

async function readTls(etcd: EtcdOptions): Promise<TlsMaterial> {
  try {
    const tls = await readTlsFiles(etcd);
    checkTls(tls);
    return tls;
  } catch (error) {
    throw new UsageError(`--etcd-cafile, --etcd-certfile or --etcd-keyfile: ${(error as Error).message}`, {
      cause: error,
    });
  }
}

async function hasObjects(
  etcd: EtcdOptions,
  { tls, prefix }: { readonly tls: TlsMaterial; readonly prefix: string },
): Promise<boolean> {
  const key = Buffer.from(`${prefix.replace(/\/$/u, '')}/namespaces/`);
  await using client = new EtcdClient({ endpoints: etcd.servers, tls });
  const { count } = await client
    .range({ key, rangeEnd: prefixRangeEnd(key), countOnly: true })
    .catch((error: Error) => {
      throw new RefusedError(`failed to read from etcd: ${error.message}`);
    });
  return count > 0;
}

/**
 * @param options.isMoving whether the cluster last ran on a different store. The new one must then contain data, or the kubelets
 * would stop all pods.
 * @throws RefusedError if etcd is unusable; UsageError if the TLS files are invalid
 */
export async function checkEtcd(
  controlPlane: ControlPlane,
  etcd: EtcdOptions,
  { isMoving, print }: { readonly isMoving: boolean; readonly print: (line: string) => void },
): Promise<void> {
  const args = controlPlane.processes.find(({ role }) => role === 'apiserver')?.args ?? [];
  const access = { tls: await readTls(etcd), prefix: flagValue(args, 'etcd-prefix') ?? '/registry' };
  const answers = await Promise.all(etcd.servers.map(async (url) => await checkEndpoint(url, access)));
  const problems = answers.filter((each) => each !== undefined);
  if (problems.length === answers.length || problems.some(({ cause }) => !transient.includes(cause)))
    throw new RefusedError(problems.map(({ message }) => message).join('\n'));
  for (const { message } of problems) print(`degraded: ${message}`);
  if (isMoving && !(await hasObjects(etcd, access)))
    throw new RefusedError(
      `this etcd contains no Kubernetes data, so the cluster in ${controlPlane.options.dataDir} would start without its objects. ` +
        'Migrate them first (see docs/guides/backup.md), or choose another --data-dir',
    );
}
