import { hollowCapacity } from './runtime/hollow/hollow-machine.ts';
import type { NodeOptions } from './server.ts';

/** Appears in the paths of local PersistentVolumes. A hollow node never creates it. */
const ROOT_DIR = '/var/lib/kubelet';

/**
 * The options of a hollow node that needs nothing of its host but a free port on 127.0.0.1. Add `api` and `tls` for `start`:
 * without `tls`, the kubelet generates a certificate and stores it in `certDir`.
 */
export function hollowNodeOptions(nodeName: string): NodeOptions {
  return {
    nodeName,
    nodeIP: '127.0.0.1',
    address: '127.0.0.1',
    port: 0,
    runtime: 'hollow',
    capacity: hollowCapacity,
    maxPods: 5000,
    labels: {},
    taints: [],
    statusUpdateMs: 10_000,
    rootDir: ROOT_DIR,
    certDir: `${ROOT_DIR}/pki`,
    containerRuntimeEndpoint: '',
    linux: { clusterDNS: [], clusterDomain: '', cgroupRoot: '', resolvConf: '', seccompProfileRoot: '' },
    path: '',
  };
}
