// How the flags of a later start change the saved options.
import { readFile, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t, { containing } from '@naru/testkit/tap';
import { optionChanges } from '../src/machine/option-changes.ts';
import { resolveOptions, saveOptions } from '../src/machine/saved-options.ts';
import { givenExtraConfig, mergeExtraConfig } from '../src/spec/extra-config.ts';
import { defaultOptions } from '../src/spec/options.ts';

const parse = (...values: readonly string[]): readonly string[] | undefined =>
  givenExtraConfig(values.map((value) => ({ name: 'extra-config', value })));

await t.test('--extra-config splits only at the commas that start another setting', async (t) => {
  const periods = 'kubelet.eviction-soft-grace-period=memory.available=1m,nodefs.available=1m';
  t.strictSame(parse(`${periods},kv.snapshot-count=9,`, 'apiserver.tls-cipher-suites=A,B,kv.name-,kv.log-level-'), [
    periods,
    'kv.snapshot-count=9',
    'apiserver.tls-cipher-suites=A,B',
    'kv.name-',
    'kv.log-level-',
  ]);
  for (const wrong of ['nobody.x=1', 'kubelet.max-pods', 'nobody.x-', 'kubelet.version=true', 'kv.help=true'])
    t.throws(() => parse(periods, wrong), { message: containing(`invalid argument "${wrong}"`) });
});

await t.test('--extra-config is merged with the saved values by component and flag', async (t) => {
  const [a, b1, b2] = ['apiserver.a=1', 'kubelet.b=1', 'kubelet.b=2'] as const;
  const rows: readonly (readonly [given: readonly string[], merged: readonly string[]])[] = [
    [[], [a, b1, b2]],
    [['kubelet.a=3'], [a, b1, b2, 'kubelet.a=3']],
    [
      ['kubelet.b=3', 'kubelet.b=4'],
      [a, 'kubelet.b=3', 'kubelet.b=4'],
    ],
    [['apiserver.a='], [b1, b2, 'apiserver.a=']],
    [['apiserver.a=x-'], [b1, b2, 'apiserver.a=x-']],
    [['kubelet.b-'], [a]],
    [['kubelet.absent-'], [a, b1, b2]],
    [[''], []],
    [['', 'kv.c=1'], ['kv.c=1']],
  ];
  for (const [given, merged] of rows)
    t.strictSame(mergeExtraConfig([a, b1, b2], parse(...given)), merged, given.join(' '));
});

await t.test('an empty value removes an option, and the options of a later release are kept', async (t) => {
  const dataDir = t.testdir();
  const file = join(dataDir, 'cluster.json');
  const saved = { listen: '192.0.2.2', joinable: true, nodeCapacity: 'cpu=1', extraConfig: ['kv.a=1'], later: 7 };
  await writeFile(file, JSON.stringify({ ...defaultOptions, ...saved }), { mode: 0o644 });
  await saveOptions(await resolveOptions(dataDir, { listen: '', nodeCapacity: '', extraConfig: ['kv.b=2'] }));
  t.strictSame(JSON.parse(await readFile(file, 'utf8')), {
    ...defaultOptions,
    dataDir,
    extraConfig: ['kv.a=1', 'kv.b=2'],
    later: 7,
  });
  t.equal((await stat(file)).mode & 0o077, 0, 'the options may have credentials');
});

await t.test('each option that a start changes or drops is reported, but not the contents of a file', async (t) => {
  const before = {
    ...defaultOptions,
    etcd: { servers: ['https://a:1'], ca: '/ca' },
    registries: { insecure: ['a', 'b'], containerdConfig: 'password = "x"' },
    extraConfig: ['kv.a=1', 'kv.b=1', 'kv.b=2'],
  };
  t.strictSame(optionChanges(before, before), []);
  const after = { ...before, apiservers: 1, etcd: { servers: ['https://a:1'] }, registries: { insecure: ['c'] } };
  t.match(optionChanges(before, { ...after, extraConfig: ['kv.a=1', 'kv.c='] }), [
    '--apiservers: 2 -> 1',
    '--etcd-cafile: /ca -> (not set)',
    '--insecure-registry: a,b -> c',
    /^--containerd-config: sha256:\w{12} -> \(not set\)$/u,
    '--extra-config kv.b: 1,2 -> (not set)',
    "--extra-config kv.c: (not set) -> ''",
  ]);
});

await t.test('unchanged options keep their text, so that a start needs no write', async (t) => {
  const dataDir = t.testdir();
  const file = join(dataDir, 'cluster.json');
  await saveOptions({ dataDir, egress: false, ...defaultOptions });
  const text = await readFile(file, 'utf8');
  await saveOptions(await resolveOptions(dataDir, { nodes: defaultOptions.nodes }));
  t.equal(await readFile(file, 'utf8'), text);
});
