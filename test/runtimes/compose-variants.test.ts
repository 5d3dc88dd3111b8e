// Compose with other settings than the default. The subjects share one build of the images, and each starts without containers or volumes.
import t from '@naru/testkit/tap';
import { ComposeProject } from '../containers/compose-project.ts';
import { testDashboard } from './compose/dashboard.ts';
import { testIngressProxies } from './compose/ingress.ts';
import { testIpv6 } from './compose/ipv6.ts';
import { testOptions } from './compose/options.ts';

const subjects = {
  dashboard: testDashboard,
  IPv6: testIpv6,
  'nginx and HAProxy': testIngressProxies,
  'an upgrade, and the options': testOptions,
};

const project = await ComposeProject.open(t);
await project.prepare();

for (const [name, subject] of Object.entries(subjects))
  await t.test(name, async (t) => {
    t.teardown(async () => {
      await project.type('docker compose down --volumes --remove-orphans');
      await project.override([]);
    });
    await subject(t, project);
  });
