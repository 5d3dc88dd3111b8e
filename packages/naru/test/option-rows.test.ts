import t from '@naru/testkit/tap';
import { parseFlags } from '@naru/component';
import { joinCommand } from '../src/cli/node-commands.ts';
import { describeCluster, describeWorker } from '../src/machine/describe-machine.ts';
import { saveMachine } from '../src/machine/saved-machine.ts';
import { readJoinOptions } from '../src/machine/saved-options.ts';
import { describeCompose } from '../src/places/compose/compose-cluster.ts';
import { optionsOfFlags, optionsOfVariables } from '../src/spec/option-rows.ts';
import { defaultOptions } from '../src/spec/options.ts';
import type { ProcessSpec } from '../src/spec/process-spec.ts';
import { runCommand } from './run-command.ts';

const nodeCapacity = 'cpu=2,example.com/gpu=1';
const flag = `--node-capacity=${nodeCapacity}`;
const network = {
  podCidr: '10.244.0.0/16',
  serviceCidr: '10.96.0.0/16',
  loadBalancerCidr: '10.160.0.0/22',
  dnsServiceIp: '10.96.0.10',
};
const node = { dataDir: '/d', server: 'https://127.0.0.1:1', nodeName: 'a', nodeIp: '127.0.0.1', labels: [], network };

const capacityFlags = ({ processes }: { readonly processes: readonly ProcessSpec[] }): readonly string[] =>
  processes.flatMap(({ args }) => args.filter((each) => each.startsWith('--node-capacity=')));

await t.test('an option reaches the kubelets under `naru up`, `naru join` and Compose', async (t) => {
  const dataDir = t.testdir();
  t.strictSame(capacityFlags(describeCluster({ ...defaultOptions, dataDir, nodeCapacity })), [flag, flag]);
  await saveMachine(describeWorker({ ...node, dataDir, ...optionsOfFlags(parseFlags(joinCommand.flags, [flag])) }));
  t.strictSame(capacityFlags(describeWorker((await readJoinOptions(dataDir)) ?? node)), [flag]);
  const env = { NARU_NODE_CAPACITY: nodeCapacity };
  t.strictSame(capacityFlags(describeCompose({ dataDir, nodes: 'processes', address: '127.0.0.1', env })), [
    flag,
    flag,
  ]);
});

await t.test('--extra-config replaces the flag that an option sets', async (t) => {
  const options = { ...node, nodeCapacity, extraConfig: ['kubelet.node-capacity=pods=3'] };
  for (const machine of [describeWorker(options), describeCluster({ ...defaultOptions, ...options, nodes: 1 })])
    t.strictSame(capacityFlags(machine), ['--node-capacity=pods=3']);
});

await t.test('a node refuses the option of a component that it does not run', async (t) => {
  await t.rejects(
    runCommand(['join', node.server, '--ingress-proxy=nginx', '--data-dir=.'], { cwd: t.testdir() }),
    /--ingress-proxy requires --control-plane: other machines run no ingress/u,
  );
});

await t.test('a Compose variable is parsed and checked like its flag', async (t) => {
  const env = {
    NARU_TLS_SAN: 'a.test, b.test',
    NARU_LEGACY_TOKENS: 'true',
    NARU_CERTIFICATE_VALIDITY_PERIOD: '1m',
    NARU_CNI: 'bridge',
    NARU_DISABLE: '',
  };
  t.strictSame(optionsOfVariables(env), {
    tlsSans: 'a.test,b.test',
    legacyTokens: true,
    certificateValidityMs: 60_000,
    cni: undefined,
  });
  t.throws(() => optionsOfVariables({ NARU_LEGACY_TOKENS: 'yes' }), /^NARU_LEGACY_TOKENS: .* must be true or false/u);
  t.throws(() => optionsOfVariables({ NARU_TLS_SAN: 'A_' }), /^NARU_TLS_SAN: .* must be a lowercase DNS name/u);
});
