import { hollowCapacity } from './runtime/hollow/hollow-machine.ts';
import type { KubeletSettings } from './kubelet-options.ts';

/** Appears in the paths of local PersistentVolumes. A hollow node never creates it. */
const ROOT_DIR = '/var/lib/kubelet';

/**
 * The options of a hollow node that needs nothing of its host but a free port on 127.0.0.1. Add `api` and `tls` for `start`:
 * without `tls`, the kubelet generates a certificate and stores it in `certDir`.
 */
export function hollowNodeOptions(nodeName: string): KubeletSettings {
  return {
    nodeName,
    rootDir: ROOT_DIR,
    node: { labels: {}, taints: [], capacity: hollowCapacity, maxPods: 5000, statusUpdateMs: 10_000 },
    network: { nodeIP: '127.0.0.1' },
    runtime: {
      name: 'hollow',
      containerRuntimeEndpoint: '',
      linux: { clusterDNS: [], clusterDomain: '', cgroupRoot: '', resolvConf: '', seccompProfileRoot: '' },
      path: '',
    },
    server: { address: '127.0.0.1', port: 0, certDir: `${ROOT_DIR}/pki` },
  };
}
