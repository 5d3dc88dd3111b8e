/** Restarts one process and waits for its health, without a gap in the traffic that it carries. */
import type { ProcessSpec } from '../../spec/process-spec.ts';
import type { ManagedProcess, Replacement } from './managed-process.ts';
import { migrateConnections } from './shared-port.ts';

interface ReplaceOptions extends Pick<Replacement, 'timeoutMs' | 'graceMs'> {
  readonly isHealthy: (spec: ProcessSpec, pid?: number) => Promise<boolean>;
  /** False once the process must not be started again. */
  readonly isWanted: () => boolean;
}

/** Only a userspace proxy carries traffic itself. In the other modes the kernel keeps forwarding while kube-proxy restarts. */
const isUserspaceProxy = ({ role, args }: ProcessSpec): boolean =>
  role === 'kube-proxy' && !args.some((each) => /^--proxy-mode=(?!userspace$)/u.test(each));

export const carriesTraffic = (spec: ProcessSpec): boolean =>
  isUserspaceProxy(spec) || ['apiserver', 'cluster-dns', 'ingress'].includes(spec.role);

/** A kube-proxy is live before it has synced the Services. */
const withReadiness = (spec: ProcessSpec): ProcessSpec =>
  spec.role === 'kube-proxy' ? { ...spec, healthUrl: new URL('/readyz', spec.healthUrl).href } : spec;

/**
 * The kernel picks the process that answers on a shared port, so the check passes only when it reaches the new one. The health of
 * the others does not matter.
 */
const readinessOf =
  (spec: ProcessSpec, { isHealthy }: ReplaceOptions): Replacement['isReady'] =>
  async (pid) =>
    await isHealthy(withReadiness(spec), carriesTraffic(spec) ? pid : undefined);

/** Starts a second process, and stops the first once the second is ready. @returns the failure, if any */
export async function overlapProcess(managed: ManagedProcess, options: ReplaceOptions): Promise<string | undefined> {
  const { spec, pid, state } = managed;
  if (pid === undefined || state !== 'running') return state;
  if (process.platform !== 'linux') return 'only Linux lets two processes share a port';
  const isReady = readinessOf(spec, options);
  await using _migration = await migrateConnections();
  return await managed.overlap({ ...options, isReady }, isUserspaceProxy(spec) ? [`--replaces-pid=${pid}`] : []);
}

/** @returns why the new process did not become healthy, if so */
export async function replaceProcess(managed: ManagedProcess, options: ReplaceOptions): Promise<string | undefined> {
  const { spec } = managed;
  const { graceMs, isWanted } = options;
  if (managed.isCompact) {
    // The compact process is never adopted, so it already runs this supervisor's version.
    if (isWanted()) managed.start();
    return await managed.waitUntilReady({
      ...options,
      isReady: async () => await options.isHealthy(withReadiness(spec)),
    });
  }
  if (managed.state === 'running' && carriesTraffic(spec)) {
    const failure = await overlapProcess(managed, options);
    if (failure === undefined) return undefined;
    return managed.state === 'running' ? `${failure}; the old process keeps running` : failure;
  }
  await managed.stop(graceMs);
  if (!isWanted()) return 'stopped';
  managed.start();
  return await managed.waitUntilReady({ ...options, isReady: readinessOf(spec, options) });
}
