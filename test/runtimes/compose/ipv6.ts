// docker-compose.ipv6.yml.
import { join } from 'node:path';
import type { Test } from '@naru/testkit/tap';
import { runProgram } from '@naru/testkit';
import type { ComposeProject } from '../../containers/compose-project.ts';
import { testIpFamilies, type FamilyCluster } from '../../containers/ip-families.ts';

export async function testIpv6(t: Test, project: ComposeProject): Promise<void> {
  const { type, failure, ready } = project;
  const kubeconfig = join(project.dir, 'admin.kubeconfig');
  const access: Pick<FamilyCluster, 'nodes' | 'kubectl'> = {
    nodes: ['node-1', 'node-2'],
    kubectl: async (...args) => (await runProgram('kubectl', [`--kubeconfig=${kubeconfig}`, ...args])).stdout,
  };

  async function up(variables = ''): Promise<void> {
    await type(`${variables} docker compose up --detach`);
    await ready();
    await type('docker compose exec -T naru cat /naru/admin.kubeconfig < /dev/null > admin.kubeconfig');
    await project.loadBusybox();
  }

  await t.test('an IPv4 cluster becomes dual-stack', async (t) => {
    await up();
    await type('docker compose down');
    await project.override(['docker-compose.ipv6.yml']);
    await up();
    await testIpFamilies(t, { ...access, families: ['IPv4', 'IPv6'] });
  });

  await t.test('an IPv6-only cluster needs new volumes', async (t) => {
    await type('docker compose down');
    t.match(
      await failure('NARU_IP_FAMILY=ipv6 docker compose run --rm -T preflight < /dev/null'),
      /cannot change to ipv6/u,
    );
    await type('docker compose down --volumes');
    await up('NARU_IP_FAMILY=ipv6');
    await testIpFamilies(t, { ...access, families: ['IPv6'] });
  });
}
