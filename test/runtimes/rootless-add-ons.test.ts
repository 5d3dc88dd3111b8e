// --cni none and --disable, as a user without root.
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { KubeList, Node } from '@naru/api';
import { eventually, reservePortBase } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { ensureRootless } from '../../scripts/programs.ts';
import { BUSYBOX_IMAGE, writeBusyboxImage } from '../containers/busybox-image.ts';
import { networkPlugin, webServerOn } from '../containers/network-plugin.ts';
import { RootlessHost } from './rootless-host.ts';

const programs = await ensureRootless();
if (programs === undefined) {
  t.plan(0, 'creating a user for the test needs root, containerd and RootlessKit');
  process.exit(0);
}

await t.test("a rootless cluster runs the user's network plugin, without the disabled add-ons", async (t) => {
  const { portBase } = await reservePortBase();
  await using host = await RootlessHost.create(2_290_000);
  const flags = ['--runtime=containerd', '--compact', '--cni=none', '--disable=ingress,metrics-server', '--timeout=5m'];
  await host.naru('up', '--detach', `--port-base=${portBase}`, ...flags);
  await writeBusyboxImage(join(host.home, 'busybox.tar'), { name: BUSYBOX_IMAGE, busybox: programs.busybox });
  await host.naru('load', 'busybox.tar');
  t.equal(await host.kubectl('get', 'services', '--namespace=kube-system', '--output=name'), 'service/kube-dns\n');
  const nodes = JSON.parse(await host.kubectl('get', 'nodes', '--output=json')) as KubeList<Node>;
  const items = [...networkPlugin(nodes), ...['node-1', 'node-2'].flatMap(webServerOn)];
  await writeFile(join(host.home, 'list.json'), JSON.stringify({ apiVersion: 'v1', kind: 'List', items }));
  await host.kubectl('apply', '--filename=list.json');
  await host.kubectl('wait', '--for=condition=Ready', 'pods', '--all', '--timeout=120s');
  const request = ['timeout', '3', 'wget', '-qO-', 'node-2.default'];
  t.equal(await eventually(async () => await host.kubectl('exec', 'node-1', '--', ...request)), 'node-2\n');
  await host.naru('reset');
});
