// The program behind the kube-apiserver launcher of `naru envtest --controllers`.
import { apiserverFlags, toOptions, warnOfIgnoredSettings } from '@naru/apiserver';
import { runMain, UsageError } from '@naru/component';
import { apiserverPolicyFlags } from '../cluster-defaults.ts';
import { startControlPlane } from './control-plane.ts';

const ADDRESS_TYPES = 'kubelet-preferred-address-types';

/** The hollow nodes accept only the credentials that are created with them. */
const kubeletTlsFlags = ['kubelet-client-certificate', 'kubelet-client-key', 'kubelet-certificate-authority'];

void runMain({
  name: 'kube-apiserver',
  description: 'Serves the Kubernetes API from an etcd v3 store, and runs controllers, a scheduler and hollow nodes.',
  flags: {
    ...apiserverFlags,
    [ADDRESS_TYPES]: { ...apiserverFlags[ADDRESS_TYPES], default: apiserverPolicyFlags[ADDRESS_TYPES].split(',') },
    nodes: { type: 'integer', required: true, min: 0, description: 'Number of hollow nodes.' },
  },
  async start(values, environment, given) {
    const conflict = kubeletTlsFlags.find((name) => given.has(name));
    if (conflict !== undefined) throw new UsageError(`--${conflict} cannot be used with naru envtest --controllers`);
    warnOfIgnoredSettings(values, environment.logger);
    return await startControlPlane({ apiserver: await toOptions(values), nodes: values.nodes }, environment);
  },
});
