import t from '@naru/testkit/tap';
import { assignCommands, type GivenOperator } from '../src/suite/deployments.ts';

const deploymentOf = (name: string, image: string): never =>
  ({
    apiVersion: 'apps/v1',
    kind: 'Deployment',
    metadata: { name, namespace: 'system' },
    spec: { template: { spec: { containers: [{ image }] } } },
  }) as never;
const installed = [deploymentOf('audit', 'one'), deploymentOf('manager', 'one'), deploymentOf('webhook', 'two')];
const others = [{ deployment: 'webhook', command: ['hook'] }];

function assigned(given: Partial<GivenOperator>): string[] {
  const operator = assignCommands({ command: ['main'], deployments: undefined, others: [], ...given }, installed);
  return [operator].flat().map((each) => `${'deployment' in each ? each.deployment : ''}=${each.command.join()}`);
}

await t.test('the last command stands in for the Deployments that have none, if they run one program', async (t) => {
  t.strictSame(assigned({ others }), ['system/audit=main', 'system/manager=main', 'webhook=hook']);
  t.strictSame(assigned({ deployments: ['audit'] }), ['audit=main']);
  t.strictSame(assigned({ command: [], others }), ['webhook=hook']);
  t.throws(() => assigned({}), { message: /^these Deployments run different programs; .*\n {2}system\/audit\n/u });
});
