/** The library and the commands for testing operators. test/platforms/installed-library.test.ts has the test runners. */
import type { Test } from '@naru/testkit/tap';
import { codeOf, textOf } from '../manual.ts';
import type { Installation } from './installation.ts';

const configMap = (name: string): object => ({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name } });

/** The installation's directory must be in a project that has naru. */
export async function testTestingTools(t: Test, installation: Installation): Promise<void> {
  await installation.write({
    'cron.mjs': await codeOf('README.md', 'js'),
    'web.test.mjs': await codeOf('docs/guides/testing.md', 'js'),
    'processes.cjs': `require('naru').startCluster({ processes: true, nodes: 1 }).then(async (cluster) => {
      console.log((await cluster.list('Node')).length);
      await cluster.stop();
    });`,
    'tests/copy/00-assert.yaml': configMap('made'),
  });

  await t.test('the first examples of the README and of the testing guide run', async (t) => {
    t.equal(await installation.sh('node cron.mjs'), await textOf('README.md', 'Test an operator'));
    t.match(await installation.sh('node --test --test-reporter=tap web.test.mjs'), /^# pass 1\n# fail 0$/mu);
  });

  await t.test('startCluster() runs separate processes', async (t) => {
    t.equal(await installation.sh('node processes.cjs'), '1\n');
  });

  await t.test('naru explore runs a kuttl test with a fault', async (t) => {
    const operator =
      'until kubectl -n kuttl-test get configmap made; do kubectl -n kuttl-test create configmap made; done; exec sleep 3600';
    const explore = `naru explore tests --faults=refuse --budget=trials=1 --json=report.json -- sh -c '${operator}' >&2; cat report.json`;
    t.match(JSON.parse(await installation.sh(explore)), { ok: true });
  });

  await t.test("naru envtest's launchers run", async (t) => {
    t.match(
      await installation.sh('"$(naru envtest --controllers --bin-dir=assets)/kube-apiserver" --help'),
      /hollow nodes/u,
    );
  });
}
