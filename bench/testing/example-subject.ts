import assert from 'node:assert/strict';
import { registerHooks } from 'node:module';
import { join } from 'node:path';
import { KubeConfig } from '@kubernetes/client-node';
import type { Subject } from './subject.ts';

const directory = join(import.meta.dirname, '..', '..', 'examples', 'operator');

/** Plants the bug of docs/guides/explore.md when the reconciler is loaded: it removes the finalizer before the cleanup. */
function plantEarlyFinalizer(): void {
  registerHooks({
    load(url, context, next) {
      const loaded = next(url, context);
      if (!url.endsWith('/operator/src/reconciler.ts')) return loaded;
      const lines = Buffer.from(loaded.source as Uint8Array)
        .toString()
        .split('\n');
      const index = lines.findIndex((line) => line.includes('await this.#removeFromTimetable('));
      assert.match(lines[index + 1] ?? '', /await setFinalizers\(/u);
      lines.splice(index + 1, 0, ...lines.splice(index, 1));
      return { ...loaded, source: lines.join('\n') };
    },
  });
}

/** The example operator, inside the test process, with the scenario of its own test. Call it once in a process. */
export async function exampleSubject(bug: string | undefined): Promise<Subject> {
  if (bug !== undefined) plantEarlyFinalizer();
  const { startController } = await import('../../examples/operator/src/controller.ts');
  const spec = { route: 'Mapo to Jamsil', image: 'naru.dev/hello:1', replicas: 1 };
  return {
    identity: { serviceAccount: 'ferry-system/ferry-operator' },
    async setUp(cluster) {
      await cluster.apply([join(directory, 'crds', 'ferries.yaml'), join(directory, 'rbac.yaml')]);
      return {
        async operator({ kubeconfig }) {
          const config = new KubeConfig();
          config.loadFromString(kubeconfig);
          return await startController(config, () => undefined);
        },
        async scenario() {
          await cluster.apply(join(directory, 'ferry.yaml'));
          await cluster.settle();
          await cluster.apply({ apiVersion: 'example.com/v1', kind: 'Ferry', metadata: { name: 'one' }, spec });
          await cluster.settle();
          await cluster.delete('Ferry/one');
        },
      };
    },
  };
}
