import { parseFlags } from '@naru/component';
import t from '@naru/testkit/tap';
import { apiserverFlags, toOptions } from '../src/flags.ts';
import { ignoredRuntimeConfig } from '../src/runtime-config.ts';

await t.test('the honored feature gates change the configuration', async (t) => {
  const gates = '--feature-gates=ContainerStopSignals=false,PodTopologyLabelsAdmission=false,GenericWorkload=true';
  const config = await toOptions(parseFlags(apiserverFlags, ['--etcd-servers=http://127.0.0.1:1', gates]));
  t.same(config.enabledGates, []);
  t.same(config.disableAdmissionPlugins, ['PodTopologyLabels']);
});

await t.test('only the --runtime-config settings that ask for a change are reported', async (t) => {
  const satisfied = ['apps/v1', 'batch/v1/jobs=true', 'api/beta=false', 'resource.k8s.io/v1alpha3=false'];
  const ignored = ['batch/v1=false', 'api/all=true', 'api/alpha=true', 'storage.k8s.io/v1beta1'];
  t.same(ignoredRuntimeConfig([...satisfied, ...ignored]), ignored);
});
