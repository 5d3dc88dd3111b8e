import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import t, { type Test } from '@naru/testkit/tap';
import { checkBoundaries } from '../boundaries.ts';

/** What the checker says of a repository with these files. */
async function problemsOf(files: Readonly<Record<string, string>>): Promise<string[]> {
  const root = await mkdtemp(join(tmpdir(), 'boundaries-'));
  try {
    for (const dir of ['packages', 'scripts', 'test', 'bench']) await mkdir(join(root, dir));
    for (const [path, source] of Object.entries(files)) {
      await mkdir(join(root, dirname(path)), { recursive: true });
      await writeFile(join(root, path), source);
    }
    return await checkBoundaries(root);
  } finally {
    await rm(root, { recursive: true });
  }
}

type Case = readonly [path: string, source: string, problem?: RegExp];

async function check(t: Test, table: readonly Case[]): Promise<void> {
  for (const [path, source, problem] of table) {
    const problems = await problemsOf({ [path]: source });
    if (problem === undefined) t.same(problems, [], `${path}: ${source}`);
    else t.match(problems, [problem], `${path}: ${source}`);
  }
}

await t.test('forbidden imports, generic file names and impure code are refused', async (t) => {
  const table: readonly Case[] = [
    ['packages/scheduler/src/a.ts', "import { x } from '@naru/client';"],
    [
      'packages/scheduler/src/a.ts',
      "import { x } from '@naru/apiserver';",
      /scheduler may not import @naru\/apiserver/u,
    ],
    ['packages/scheduler/test/a.ts', "import { x } from '@naru/testkit';"],
    ['packages/scheduler/src/a.ts', "import { x } from '@naru/testkit';", /may not import @naru\/testkit/u],
    ['packages/scheduler/src/a.ts', "import { x } from '@naru/api/src/x.ts';", /deep import/u],
    ['packages/scheduler/src/a.ts', "import { x } from '../../api/src/x.ts';", /leaves the package/u],
    ['packages/scheduler/src/a.ts', 'const here = import.meta.dirname;', /import\.meta\.resolve/u],
    ['packages/scheduler/src/utils.ts', '', /generic name/u],
    ['packages/api/src/a.ts', 'export const read = async () => 1;', /pure code may not use "async"/u],
    ['packages/api/src/a.ts', '// Date.now() would be wrong here.'],
  ];
  await check(t, table);
});

await t.test('sources run programs with runProgram, and only listed files spawn them', async (t) => {
  await check(t, [
    ['packages/node/src/a.ts', "import { spawn } from 'node:child_process';", /use runProgram/u],
    ['packages/node/src/a.ts', "await import('node:child_process');", /use runProgram/u],
    ['packages/node/src/a.ts', "import type { ChildProcess } from 'node:child_process';"],
    ['packages/node/src/parent-guard.ts', "import { spawn } from 'node:child_process';"],
    ['packages/node/src/parent-guard.ts', "import { execFile } from 'node:child_process';", /use runProgram/u],
  ]);
});

await t.test('a layer imports only from those below it', async (t) => {
  const table: readonly Case[] = [
    ['packages/apiserver/src/registry/a.ts', "import { x } from '../storage/x.ts';"],
    ['packages/apiserver/src/registry/strategies/core/a.ts', "import { x } from '../../../cache/x.ts';"],
    ['packages/apiserver/src/registry/a.ts', "import { x } from './strategies/x.ts';"],
    [
      'packages/apiserver/src/registry/a.ts',
      "import type { X } from '../server/x.ts';",
      /registry may not import server/u,
    ],
    ['packages/apiserver/src/server/a.ts', "import { x } from '../config.ts';", /server may not import config\.ts/u],
    ['packages/apiserver/src/config.ts', "import { x } from './server/x.ts';"],
    [
      'packages/apiserver/src/new/a.ts',
      "import { x } from '../storage/x.ts';",
      /new is not listed in the layer order/u,
    ],
    ['packages/kv-raft/src/driver/a.ts', "import type { X } from '../consensus.ts';"],
    [
      'packages/kv-raft/src/raft/a.ts',
      "import type { X } from '../consensus.ts';",
      /raft may not import consensus\.ts/u,
    ],
    ['packages/kubelet/src/pod/a.ts', "import { x } from '../volume/csi/x.ts';"],
    ['packages/kubelet/src/volume/csi/a.ts', "import { x } from '../../pod/x.ts';", /volume may not import pod/u],
    ['packages/ingress/src/plan/gateway/a.ts', "import type { X } from '../model/x.ts';"],
    [
      'packages/ingress/src/plan/model/a.ts',
      "import type { X } from '../gateway/x.ts';",
      /plan\/model may not import plan\/gateway/u,
    ],
    ['packages/ingress/src/plan/models/a.ts', "import { x } from '../model/x.ts';", /plan\/models is not listed/u],
    ['packages/ingress/src/plan/a.ts', "import { x } from './model/x.ts';", /plan is not listed/u],
  ];
  await check(t, table);
});

await t.test("the files of a package's src have no import cycle", async (t) => {
  const src = 'packages/scheduler/src';
  const chain = { [`${src}/a.ts`]: "import { b } from './b/b.ts';", [`${src}/b/b.ts`]: "import { c } from '../c.ts';" };
  for (const source of [
    "import { a } from './a.ts';",
    "import type { A } from './a.ts';",
    "import {\n  type A,\n} from './a.ts';",
    "export type * from './a.ts';",
    "import './a.ts';",
    "const a = await import('./a.ts');",
    "type A = import('./a.ts').A;",
    "import { a } from './a.ts';\nimport type { A } from './a.ts';",
  ])
    t.same(
      await problemsOf({ ...chain, [`${src}/c.ts`]: source }),
      [`${src}/a.ts: import cycle: a.ts -> b/b.ts -> c.ts -> a.ts`],
      source,
    );
  const importing = (...names: string[]): string => names.map((name) => `import './${name}.ts';`).join('\n');
  t.same(
    await problemsOf({ [`${src}/a.ts`]: importing('b', 'c'), [`${src}/b.ts`]: importing('c'), [`${src}/c.ts`]: '' }),
    [],
    'two import paths to one file are not a cycle',
  );
  t.same(
    await problemsOf({
      [`${src}/a.ts`]: importing('b', 'd'),
      [`${src}/b.ts`]: importing('c'),
      [`${src}/c.ts`]: importing('b'),
      [`${src}/d.ts`]: importing('d'),
    }),
    [`${src}/b.ts: import cycle: b.ts -> c.ts -> b.ts`, `${src}/d.ts: import cycle: d.ts -> d.ts`],
    'each cycle is reported, without the files that lead to it',
  );
});

await t.test('only the model of a machine may read the options that select its kind', async (t) => {
  const src = 'packages/naru/src';
  const problem = /only machine\/ may use/u;
  const table: readonly Case[] = [
    [`${src}/cli/a.ts`, "import { resolveOptions } from '../machine/saved-options.ts';", problem],
    [`${src}/backups/a.ts`, 'const { runtime } = savedOptionsOf(controlPlane);', problem],
    [`${src}/host/a.ts`, 'await readLastGood(path, clusterFileSchema);', problem],
    [`${src}/machine/a.ts`, "import { resolveOptions } from './saved-options.ts';"],
    [`${src}/cli/a.ts`, "import { savedMachine } from '../machine/saved-machine.ts';"],
  ];
  await check(t, table);
});

await t.test('only removeTree and unmountTree may delete recursively or unmount', async (t) => {
  const path = 'packages/naru/src/a.ts';
  const problem = /delete directories with removeTree/u;
  const table: readonly Case[] = [
    [path, 'rmSync(join(root, name), { recursive: true });', problem],
    [path, 'await fs.rm(root, {\n  force: true,\n  recursive: true,\n});', problem],
    [path, "await run('umount', [root]);", problem],
    [path, "await run('rm', ['-rf', root]);", problem],
    [path, "await run('sh', ['-c', 'rm -fr x']);", problem],
    [path, 'await rm(file, { force: true });\nawait mkdir(root, { recursive: true });'],
    [path, '// umount would fail here.\nawait removeTree(root);'],
    ['packages/kubelet/test/a.ts', 'rmSync(root, { recursive: true });'],
    ['packages/testkit/src/a.ts', 'rmSync(root, { recursive: true });'],
    ['packages/node/src/mounts.ts', "await run('umount', [root]);"],
    ['packages/component/src/a.ts', "await run('umount', [root]);", problem],
  ];
  await check(t, table);
});

await t.test(
  'components share one way to start, and take time, randomness and configuration as arguments',
  async (t) => {
    await check(t, [
      ['packages/scheduler/src/server.ts', 'export async function start(options, environment) {}'],
      [
        'packages/scheduler/src/server.ts',
        'export async function startScheduler() {}',
        /must contain "export async function start\(/u,
      ],
      ['packages/ingress/src/flags.ts', 'export const flags = {};', /must contain .*toOptions/u],
      ['packages/ingress/src/main.ts', 'void runMain({ path: process.env.PATH });'],
      [
        'packages/ingress/src/a.ts',
        'const { PATH } = process.env;',
        /only main\.ts and program\.ts may use process\.env/u,
      ],
      ['packages/ingress/src/a.ts', 'const now = Date.now();', /use the Environment instead of Date\.now/u],
      [
        'packages/client/src/a.ts',
        "import { setTimeout as delay } from 'node:timers/promises';",
        /instead of setTimeout/u,
      ],
      ['packages/kubelet/src/pod/a.ts', 'const { random = Math.random } = options;', /instead of Math\.random/u],
      ['packages/ingress/src/a.ts', 'socket.setTimeout(5); AbortSignal.timeout(5); // not Date.now()'],
      ['packages/kubelet/src/log/log-reader.ts', 'setTimeout(fail, 5);'],
      ['packages/naru/src/a.ts', 'const now = Date.now();'],
    ]);
  },
);

await t.test("the kubelet accesses users' volumes only through VolumeAccess", async (t) => {
  const src = 'packages/kubelet/src';
  await check(t, [
    [`${src}/node/volume-usage.ts`, "import { stat } from 'node:fs/promises';", /use VolumeAccess/u],
    [`${src}/volume/local-plugin.ts`, 'await unmountTree(path);', /instead of unmountTree/u],
    [`${src}/pod/a.ts`, "import { x } from '../volume/calls/sub-path.ts';", /with VolumeAccess\.call/u],
    [`${src}/pod/a.ts`, "import type { X } from '../volume/calls/sub-path.ts';"],
    [`${src}/volume/calls/a.ts`, "import { statSync } from 'node:fs';", /one asynchronous call/u],
    [`${src}/volume/calls/a.ts`, 'await Promise.all(paths.map(stat));', /one asynchronous call/u],
    [`${src}/volume/calls/a.ts`, "import { stat } from 'node:fs/promises';"],
    [`${src}/log/a.ts`, "import { statSync } from 'node:fs';"],
  ]);
});

await t.test('code that validates requests does not spread a list into push', async (t) => {
  await check(t, [
    ['packages/apiserver/src/a.ts', 'errors.push(\n  ...more,\n);', /use pushAll/u],
    ['packages/apiserver/src/a.ts', 'errors.push({ ...error });'],
    ['packages/naru/src/a.ts', 'args.push(...more);'],
  ]);
});

await t.test('assertions that pass on wrong values are refused', async (t) => {
  const path = 'test/e2e/a.test.ts';
  await check(t, [
    [path, "import t, { type Test } from 'tap';", /^test\/e2e\/a\.test\.ts:1: import t from '@naru\/testkit\/tap'/u],
    [path, "import type { TAP } from 'tap';"],
    [path, '\nt.has(found, []);', /:2: t\.has accepts longer arrays/u],
    [path, 't.matchStrict(found, []);', /t\.matchStrict accepts/u],
    [path, 't.rejects(call(a, b));', /t\.rejects without a pattern/u],
    [path, "t.rejects(\ncall<T>(`${a}, )`, [b, c]),\n'a message',\n);", /t\.rejects without a pattern/u],
    [path, 't.throws(() => call(),\n);', /t\.throws without a pattern/u],
    [path, "t.rejects(call('), '), /refused/u, 'a message');"],
    [path, 't.throws(() => call(), { code: 404 });'],
    [path, 'set.has(a); list.throws(b);'],
  ]);
});
