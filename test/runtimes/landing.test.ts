import t from '@naru/testkit/tap';
import { ProcessCluster } from '@naru/testkit';
import { BUSYBOX_IMAGE } from '../containers/busybox-image.ts';
import { reserveNodePorts } from '../containers/container-cluster.ts';
import { testLandingExample } from '../containers/subjects/landing.ts';

/** Process pods use the host's resolver, and find the cluster's DNS server in a variable. */
const fetchByName = `
  const resolver = new (require('node:dns').promises.Resolver)();
  resolver.setServers([process.env.NARU_DNS]);
  const [host, port] = process.argv.slice(1);
  resolver.resolve4(host).then(([address]) => fetch('http://' + address + ':' + port)).then(async (answer) => {
    process.stdout.write(await answer.text());
  });`;

await t.test('examples/landing.yaml works on process nodes', async (t) => {
  const flags = ['--kv=1', '--apiservers=1', '--nodes=2', `--host-images=${BUSYBOX_IMAGE}`, await reserveNodePorts()];
  await using cluster = await ProcessCluster.start({ flags });
  await testLandingExample(t, cluster, [process.execPath, '-e', fetchByName]);
});
