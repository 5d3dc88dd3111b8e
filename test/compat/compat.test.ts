// Clusters that earlier versions have left on disk (make-data.sh) start with today's, and have all that they had.
import { execFileSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { ProcessCluster, runProgram } from '@naru/testkit';

const root = join(import.meta.dirname, '..', '..');
const objects = join(import.meta.dirname, 'objects.yaml');
const PORT_BASE = 27_300;
const archives = readdirSync(import.meta.dirname).filter((name) => name.endsWith('.tar.gz'));

t.ok(archives.length > 0);
for (const archive of archives)
  await t.test(`the data of ${archive.replace('.tar.gz', '')}`, async (t) => {
    await using cluster = await ProcessCluster.start({
      root,
      portBase: PORT_BASE,
      prepare: (dataDir) => void execFileSync('tar', ['-xzf', join(import.meta.dirname, archive), '-C', dataDir]),
    });
    const applied = (await cluster.kubectl('apply', '-f', objects)).trim().split('\n');
    t.strictSame(
      applied.filter((line) => !line.endsWith(' unchanged')),
      [],
      `${applied.length} objects are as they were`,
    );
    const kinds = await cluster.kubectl('api-resources', '--verbs=list', '--output=name');
    const all = await cluster.kubectl('get', kinds.trim().split('\n').join(), '--all-namespaces', '--output=name');
    t.ok(all.trim().split('\n').length > 100, 'everything can be listed');
    await cluster.kubectl('scale', 'deployment/web', '--replicas=3');
    await cluster.kubectl('rollout', 'status', 'deployment/web', '--timeout=60s');
    t.match(await cluster.kubectl('get', 'deployment', 'web'), /3\/3/u, 'it goes on');
    const client = await runProgram(process.execPath, [
      join(import.meta.dirname, '29c474f-client.ts'),
      cluster.kubeconfig,
    ]);
    t.equal(client.stdout, 'waiting\nlanded\ngone\nstopped\nnot found: true\n', 'a program of the first release works');
  });
