import t from 'tap';
import { parseFlags, UsageError } from '@naru/component';
import { testEnvironment } from '@naru/testkit';
import { selectControllers } from '../src/controllers.ts';
import { controllerManagerFlags, toOptions } from '../src/flags.ts';

await t.test('--controllers accepts current and legacy names, and rejects unknown ones', (t) => {
  const all = selectControllers(['*']).length;
  t.ok(all >= 20);
  t.equal(selectControllers(['*', '-garbage-collector-controller']).length, all - 1);
  t.equal(selectControllers(['*', '-garbagecollector']).length, all - 1);
  t.equal(selectControllers(['deployment', 'replicaset-controller']).length, 2);
  t.equal(selectControllers(['*', 'bootstrapsigner', 'token-cleaner-controller']).length, all + 2, 'off by default');
  for (const name of ['route', 'node-route-controller'])
    t.equal(selectControllers(['*', `-${name}`]).length, all, `${name} is known`);
  t.throws(() => selectControllers(['*', '-nonsense']), UsageError);
  t.end();
});

await t.test('a usage error names the flag', async (t) => {
  for (const [args, message] of [
    [[], /required flag: --kubeconfig/u],
    [['--kubeconfig=/nowhere'], /--kubeconfig \/nowhere: ENOENT/u],
    [['--kubeconfig=/nowhere', '--controllers=nonsense'], /"--controllers" flag: "nonsense"/u],
    [['--kubeconfig=/nowhere', '--allocate-node-cidrs'], /--cluster-cidr is required/u],
  ] as const)
    await t.rejects(async () => await toOptions(parseFlags(controllerManagerFlags, args), testEnvironment()), {
      name: 'UsageError',
      message,
    });
});
