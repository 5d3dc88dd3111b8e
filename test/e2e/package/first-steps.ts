import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Test } from '@naru/testkit/tap';
import { nodePortOf } from '../node-port.ts';
import type { Installation } from './installation.ts';

/** What a new user does with the package's examples and the dashboard. @param banner the output of `naru up` */
export async function testFirstSteps(t: Test, installation: Installation, banner: string): Promise<void> {
  const { packageDir, portBase } = installation;
  t.match(banner, /^ready in /mu);
  t.notMatch(banner, /\bnpx /u, 'in another directory, npx would fetch an unrelated package');
  t.match(banner, /^To run images, .*:\n .*naru\S* (?:up --runtime (?:docker|containerd)|doctor)/mu);
  t.equal(
    /^Warning: (To run images.*)/mu.exec(
      await installation.sh('kubectl create deployment nginx --image=nginx --dry-run=server 2>&1'),
    )?.[1],
    /^To run images.*\n.*/mu.exec(banner)?.[0].replace('\n ', ''),
    "kubectl's warning has the banner's command",
  );
  const examples = join(packageDir, 'examples');
  const hello = await readFile(join(examples, 'hello.yaml'), 'utf8');
  await installation.apply(hello.replaceAll('30080', String(nodePortOf(portBase))));
  const others = ['pod', 'deployment', 'ingress', 'volume'].map((each) => `-f ${join(examples, each)}.yaml`);
  await installation.sh(`kubectl apply ${others.join(' ')}
    kubectl wait --for=condition=Available deployments --all --timeout=120s
    kubectl wait --for=condition=Ready pods --all --timeout=120s`);
  t.equal(await installation.sh('kubectl exec deployment/hello -- echo from inside'), 'from inside\n');

  const [, dashboard, token] = /^dashboard: (\S+)#token=(\S+)$/mu.exec(banner) ?? [];
  const page = await installation.sh(`curl -sf ${dashboard}page.mjs`);
  t.match(page, /Kill the leader/u);
  t.notMatch(page, /\bnpx /u);
  await installation.sh(`curl -sf --oauth2-bearer '${token}' --json '{}' ${dashboard}api/example/deploy
    kubectl rollout status -n naru-demo deployment/hello --timeout=120s`);
  // Each pod is a process, which the remaining steps do not need.
  await installation.sh('kubectl delete --wait=false namespace/naru-demo deployment/ferries deployment/logbook');
}
