import { join } from 'node:path';
import t, { containing } from '@naru/testkit/tap';
import { describeWorker } from '../src/machine/describe-machine.ts';
import { saveMachine } from '../src/machine/saved-machine.ts';
import { readJoinOptions, resolveOptions, saveOptions } from '../src/machine/saved-options.ts';

const cluster = { portBase: 6440, kv: 1, apiservers: 1, nodes: 0, runtime: 'hollow' } as const;
const network = { podCidr: '10.0.0.0/16', serviceCidr: '10.1.0.0/16', loadBalancerCidr: '', dnsServiceIp: '10.1.0.10' };
const node = { server: 'https://127.0.0.1:6443', nodeName: 'a', nodeIp: '127.0.0.1', labels: [], network };

await t.test('errors in cluster.json and node.json name the file and the field', async (t) => {
  const table = [
    ['cluster.json', { ...cluster, nodes: '2' }, 'nodes: must be an integer'],
    ['cluster.json', { ...cluster, kv: 0 }, 'kv: not in valid range [1, inf)'],
    ['cluster.json', { ...cluster, portBase: undefined }, 'portBase: Required value'],
    ['cluster.json', { ...cluster, extraConfig: ['a', 1] }, 'extraConfig[1]: must be a string'],
    ['cluster.json', { ...cluster, runtime: 'docker' }, 'runtime: Unsupported value: "docker"'],
    ['cluster.json', [], 'must be an object'],
    ['cluster.json', undefined, 'Unexpected end of JSON input'],
    ['node.json', { ...node, network: { ...network, podCidr: null } }, 'network.podCidr: Required value'],
  ] as const;
  for (const [file, value, why] of table)
    await t.test(why, async (t) => {
      const dataDir = t.testdir({ [file]: value === undefined ? '' : JSON.stringify(value) });
      const read: Promise<unknown> = file === 'node.json' ? readJoinOptions(dataDir) : resolveOptions(dataDir, {});
      await t.rejects(read, { name: 'UsageError', message: containing(`${join(dataDir, file)}: ${why}`) });
    });
});

await t.test('saved options load again, with unknown and null fields too', async (t) => {
  const dir = t.testdir({ edited: { 'cluster.json': JSON.stringify({ ...cluster, listen: null, note: 1 }) } });
  t.match(await resolveOptions(join(dir, 'edited'), {}), { ...cluster, listen: undefined });
  const options = { ...cluster, dataDir: join(dir, 'cluster'), egress: true, extraConfig: ['kubelet.v=2'] };
  await saveOptions(options);
  t.match(await resolveOptions(options.dataDir, {}), options);
  const joined = { ...node, dataDir: join(dir, 'node') };
  t.equal(await readJoinOptions(joined.dataDir), undefined);
  await saveMachine(describeWorker(joined));
  t.strictSame(await readJoinOptions(joined.dataDir), joined);
});
