/** The names that controllers derive from an owner's name stay valid, however long that is. */
import { daemonSets, isDns1123Subdomain, replicaSets, type Deployment, type Stored } from '@naru/api';
import t from '@naru/testkit/tap';
import { planDeployment } from '../src/deployment/plan.ts';
import { HASH_LABEL, planHistory } from '../src/history/plan.ts';
import { podFromTemplate } from '../src/pod/plan/pod-from-template.ts';

const labels = { app: 'long' };
const template = { metadata: { labels }, spec: { containers: [{ name: 'c', image: 'i' }] } };

// The second name has a dot wherever it is cut.
for (const name of ['d'.repeat(253), `${'d.'.repeat(126)}d`, `d${'d.'.repeat(125)}d`])
  await t.test(`names derived from ${name.slice(0, 4)}… of ${name.length} characters are valid`, async (t) => {
    const metadata = { name, namespace: 'default', uid: 'u', generation: 1 };
    const deployment: Stored<Deployment> = {
      apiVersion: 'apps/v1',
      kind: 'Deployment',
      metadata,
      spec: { replicas: 1, selector: { matchLabels: labels }, strategy: { type: 'Recreate' }, template },
    };
    const plan = planDeployment({ deployment, replicaSets: [], withRunningPods: new Set(), nowMs: 0, now: '' });
    const owner = {
      object: deployment,
      resource: daemonSets,
      template,
      collisionCount: undefined,
      hashLabel: HASH_LABEL,
    } as const;
    const names = {
      ReplicaSet: plan.create?.metadata.name,
      ControllerRevision: planHistory(owner, []).update.metadata.name,
      Pod: podFromTemplate(template, deployment, replicaSets).metadata.generateName?.replace(/-$/u, 'a'),
    };
    for (const [kind, derived = ''] of Object.entries(names)) t.same(isDns1123Subdomain(derived), [], kind);
  });
