/**
 * ComponentStatuses report the health of the control plane. Upstream probes fixed ports on localhost. Here the components may run
 * on any host, so the controller manager and scheduler count as healthy while their leader election Lease is held. One that runs
 * without leader election has no Lease, and is not listed.
 */
import { componentStatuses, leases, type Lease, type UnstructuredObject } from '@naru/api';
import { startTimeout, type Clock } from '@naru/component';
import type { EtcdClientOptions } from '@naru/etcd-client';
import { EtcdClient } from '@naru/etcd-client';
import type { StoredObjects } from '../cache/stored-objects.ts';
import type { VirtualResource } from './virtual-resource.ts';

/** Timeout of the status request to an etcd member. */
const CHECK_MS = 2000;

interface ComponentStatusesOptions {
  readonly etcdServers: () => readonly string[];
  readonly etcdTls: EtcdClientOptions['tls'];
  readonly etcdConnect?: EtcdClientOptions['connect'];
  readonly store: StoredObjects;
  readonly clock: Clock;
  readonly random: () => number;
}

export function createComponentStatuses(options: ComponentStatusesOptions): VirtualResource {
  const leaderElected = ['controller-manager', 'scheduler'];
  return {
    resource: componentStatuses,
    async list() {
      const members = options
        .etcdServers()
        .map(async (url, i) => componentStatus(`etcd-${i}`, await problemOfMember(url, options)));
      return [
        ...leaderElected.flatMap((name) => {
          const lease = options.store.get(leases, 'kube-system', `kube-${name}`);
          return lease === undefined ? [] : componentStatus(name, problemOfLease(lease, options.clock));
        }),
        ...(await Promise.all(members)),
      ];
    },
  };
}

function componentStatus(name: string, problem: string | undefined): UnstructuredObject {
  const condition =
    problem === undefined
      ? { type: 'Healthy', status: 'True', message: 'ok' }
      : { type: 'Healthy', status: 'False', message: problem };
  return { apiVersion: 'v1', kind: 'ComponentStatus', metadata: { name }, conditions: [condition] };
}

function problemOfLease({ metadata: { name }, spec }: Lease, clock: Clock): string | undefined {
  if ((spec?.holderIdentity ?? '') === '') return `the Lease kube-system/${name} has no holder`;
  const renewedMs = Date.parse(spec?.renewTime ?? '');
  const isHeld = clock.now() <= renewedMs + (spec?.leaseDurationSeconds ?? 0) * 1000;
  return isHeld ? undefined : `the Lease kube-system/${name} was last renewed at ${String(spec?.renewTime)}`;
}

async function problemOfMember(
  url: string,
  { etcdTls, etcdConnect, clock, random }: ComponentStatusesOptions,
): Promise<string | undefined> {
  await using client = new EtcdClient({ endpoints: [url], tls: etcdTls, connect: etcdConnect, random });
  const late = new AbortController();
  const cancel = startTimeout(CHECK_MS, () => late.abort(new Error(`no response within ${CHECK_MS} ms`)), clock);
  try {
    const { errors } = await client.status({ signal: late.signal });
    return errors.length === 0 ? undefined : errors.join(', ');
  } catch (error) {
    return `Get "${url}": ${(error as Error).message}`;
  } finally {
    cancel();
  }
}
