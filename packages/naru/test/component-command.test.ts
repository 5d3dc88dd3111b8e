import t from '@naru/testkit/tap';
import { componentCommand } from '../src/host/processes/component-command.ts';

await t.test('NARU_FROM_SOURCE=1 runs the components from their sources, without bundling', async (t) => {
  t.intercept(process, 'env', { value: { ...process.env, NARU_FROM_SOURCE: '1' } });
  const command = await componentCommand((message) => t.fail(message));
  t.match(command('scheduler').at(-1), /\/packages\/scheduler\/src\/main\.ts$/u);
  t.match(command('compact').at(-1), /\/packages\/embedded\/src\/compact\/main\.ts$/u);
});
