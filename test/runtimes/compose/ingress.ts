// The README's Compose example with NARU_INGRESS_PROXY.
import assert from 'node:assert/strict';
import { nativeProxies } from '@naru/node';
import { eventually } from '@naru/testkit';
import { containing, type Test } from '@naru/testkit/tap';
import {
  ingress,
  NGINX,
  patiently,
  ports,
  withOwnPorts,
  type ComposeProject,
} from '../../containers/compose-project.ts';
import { commandsOf } from '../../e2e/manual.ts';

export async function testIngressProxies(t: Test, project: ComposeProject): Promise<void> {
  const { type, failure, answer, ready } = project;

  /** Waits until the proxy has forwarded a request itself. @returns the response */
  const nativeAnswer = async (name: string, curlArgs: string): Promise<string> =>
    await eventually(async () => {
      const body = await answer(curlArgs);
      assert.match(
        await type('docker compose logs --tail=5 ingress'),
        new RegExp(`"status":200,.*"proxy":"${name}"`, 'u'),
      );
      return body;
    }, patiently);

  await t.test('an unknown proxy is refused before anything starts', async (t) => {
    t.match(
      await failure('NARU_INGRESS_PROXY=envoy docker compose run --rm -T preflight < /dev/null'),
      /NARU_INGRESS_PROXY: invalid argument "envoy" .* must be one of/u,
    );
  });

  for (const name of nativeProxies)
    await t.test(`the README's example works through ${name}`, async (t) => {
      const [up, ...commands] = (await commandsOf('README.md', 'Run it with Docker Compose')).map(withOwnPorts);
      await project.build(`NARU_INGRESS_PROXY=${name} ${up} --detach`);
      await ready();
      for (const command of commands) await type(command);
      t.match(await nativeAnswer(name, ingress), NGINX);
      t.match(await answer(`--insecure --http2 https://127.0.0.1:${ports.https}/`), NGINX);
      await type(`curl -s --insecure --http2 -X PUT -d x https://127.0.0.1:${ports.https}/write`);
      const logged = await eventually(async () => {
        const lines = (await type('docker compose logs --tail=20 ingress')).split('\n');
        return lines.find((each) => each.includes('/write')) ?? false;
      }, patiently);
      t.match(logged, containing(`"proxy":"${name}"`), 'a write in HTTP/2 is native too');
      t.match(await project.naru('status 2>&1'), containing(`ingress proxy: ${name}\n  native: *\n`));
      await type('docker compose down --volumes');
    });

  await t.test('the setting also works with process nodes', async (t) => {
    await project.override(['docker-compose.processes.yml']);
    await project.build('NARU_INGRESS_PROXY=nginx docker compose up --detach');
    await ready();
    await type(
      'docker compose cp naru:/naru/admin.kubeconfig . && kubectl apply -f examples/hello.yaml -f examples/ingress.yaml',
    );
    t.match(await nativeAnswer('nginx', `-H 'host: hello.example' ${ingress}`), /^hello from/u);
  });
}
