// The wrapper of the CNI bridge plugin, with the real plugin and nft. subjects/network-policies.ts tests what the rules drop.
import { execFile, execFileSync } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import t from '@naru/testkit/tap';
import {
  installSourceAddressFilter,
  removeSourceAddressFilter,
} from '../../packages/naru/src/host/containerd/source-address-filter.ts';
import { findCniPluginDir } from '../../packages/naru/src/host/requirements.ts';
import { ensureContainerd, ensureNft } from '../../scripts/programs.ts';
import { rerunUnshared } from './private-namespaces.ts';

if ((await ensureContainerd()) === undefined) {
  t.plan(0, 'network namespaces and kernel rules need root');
  process.exit(0);
}
const realNft = await ensureNft();
rerunUnshared(['--net', '--mount', 'sh', '-c', 'mount -t tmpfs run /run && exec "$@"', 'sh']);

const [plugins, dir] = [findCniPluginDir() ?? '', '/run/cni bin'];
await installSourceAddressFilter(plugins, dir, (message) => void t.fail(message));
const nft = (command: string): string => execFileSync('nft', [command], { encoding: 'utf8' });
const countChains = (): number => nft('list chains').match(/^\tchain /gmu)?.length ?? 0;
/** Replaces the nft that the wrapper runs. */
const replaceNft = (script: string): void => writeFileSync('/run/nft', `#!/bin/sh\n${script}\n`, { mode: 0o755 });

async function cni(command: 'ADD' | 'DEL', id: string): Promise<void> {
  const namespace = `/run/netns/${id}`;
  if (!existsSync(namespace)) execFileSync('ip', ['netns', 'add', id]);
  const env = {
    CNI_COMMAND: command,
    CNI_CONTAINERID: id,
    CNI_NETNS: namespace,
    CNI_IFNAME: 'eth0',
    CNI_PATH: plugins,
  };
  const call = promisify(execFile)(join(dir, 'bridge'), { env: { ...env, PATH: `/run:${process.env['PATH']}` } });
  const ipam = { type: 'host-local', dataDir: '/run/addresses', subnet: '10.244.0.0/24' };
  call.child.stdin?.end(JSON.stringify({ cniVersion: '0.3.1', name: 'test', type: 'bridge', ipam }));
  await call;
}

await t.test('concurrent pods share one table, and run one nft at a time', async (t) => {
  replaceNft(`printf '(' >>/run/calls; ${realNft} "$@" && printf ')' >>/run/calls`);
  const ids = Array.from({ length: 20 }, (_, i) => `${i}abc`);
  await Promise.all(ids.map(async (id) => await cni('ADD', id)));
  t.equal(nft('list tables'), 'table netdev naru-pods\n');
  t.equal(countChains(), 20);
  t.notMatch(nft('list ruleset'), /\{ /u, 'there are no anonymous sets');
  await Promise.all(ids.slice(1).map(async (id) => await cni('DEL', id)));
  t.equal(countChains(), 1);
  await cni('DEL', '1abc');
  t.equal(readFileSync('/run/calls', 'utf8'), '()'.repeat(40), 'every call succeeded, even a repeated deletion');
});

await t.test('no table is left behind', async (t) => {
  await cni('DEL', '0123456789abcdef');
  await removeSourceAddressFilter();
  t.equal(nft('list tables'), '');
});

await t.test('if nft fails, a sandbox cannot be created, but can be deleted', async (t) => {
  replaceNft('exit 1');
  const failure = await cni('ADD', 'fa11').catch(({ stdout }: { readonly stdout: string }) => stdout);
  t.match(failure, /failed to install the source address filter/u);
  await t.resolves(cni('DEL', 'fa11'));
});
