// `explore` on a tiny operator, which gives each labeled ConfigMap a Secret and records that in an annotation.
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { configMaps, isNotFound, isStatusError, secrets, type ConfigMap, type Secret, type Stored } from '@naru/api';
import { loadKubeconfig, RestClient } from '@naru/client';
import { startCluster, type ExploreOptions, type ExploreProgress, type ExploreReport } from '@naru/naru';
import t, { containing } from '@naru/testkit/tap';

await using cluster = await startCluster({ nodes: 0 });
const inDefault = { namespace: 'default' };
const selection = { ...inDefault, labelSelector: 'app' };

type Reconcile = (client: RestClient, object: Stored<ConfigMap>) => Promise<void>;

/** Reconciles every object at each event, and at once after an error. The cluster waits for it, so little patience is needed. */
function operatorOf(reconcile: Reconcile): ExploreOptions['operator'] {
  return async ({ kubeconfigPath }) => {
    const client = new RestClient(await loadKubeconfig(kubeconfigPath));
    const stop = new AbortController();
    const { signal } = stop;
    let work: Promise<unknown> = Promise.resolve();
    const sync = async (): Promise<string> => {
      const { items, metadata } = await client.list(configMaps, selection);
      for (const each of items) await reconcile(client, each);
      return metadata.resourceVersion ?? '';
    };
    const running = (async () => {
      for (let failures = 0; !signal.aborted && failures < 20; failures++)
        try {
          const resourceVersion = await (work = sync());
          for await (const _ of client.watch(configMaps, { ...selection, resourceVersion, signal }))
            await (work = sync());
        } catch {
          // Retried.
        }
    })();
    const attachment = await cluster.attach({ idle: async () => await work.catch(() => undefined) });
    return {
      async stop() {
        attachment.detach();
        stop.abort();
        await running;
        await client[Symbol.asyncDispose]();
      },
    };
  };
}

const annotate = async (client: RestClient, { metadata }: Stored<ConfigMap>, secret: string): Promise<unknown> =>
  await client.patch(configMaps, metadata.name, 'merge', { metadata: { annotations: { secret } } }, inDefault);
const newSecret = (metadata: Secret['metadata']): Secret => ({
  apiVersion: 'v1',
  kind: 'Secret',
  metadata,
  stringData: { key: randomUUID() },
});

const correct: Reconcile = async (client, object) => {
  if (object.metadata.annotations?.['secret'] !== undefined) return;
  const { name } = object.metadata;
  await client.get(secrets, name, inDefault).catch(async (error: unknown) => {
    if (!isNotFound(error)) throw error;
    await client.create(secrets, newSecret({ name }), inDefault);
  });
  await annotate(client, object, name);
};

/** Forgets the Secret if it fails between its two writes. */
const leaky: Reconcile = async (client, object) => {
  if (object.metadata.annotations?.['secret'] !== undefined) return;
  const { metadata } = await client.create(secrets, newSecret({ generateName: 'db-' }), inDefault);
  await annotate(client, object, metadata.name);
};

const db = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'db', labels: { app: 'db' } } };

async function explore(reconcile: Reconcile, options: Partial<ExploreOptions> = {}): Promise<ExploreReport> {
  return await cluster.explore({
    operator: operatorOf(reconcile),
    async scenario() {
      await cluster.apply(db);
      await cluster.waitFor('ConfigMap/db', ({ metadata }) => metadata.annotations?.['secret']);
    },
    patience: 100,
    onProgress: () => undefined,
    ...options,
  });
}

await t.test('a correct operator passes every fault, and its random data is ignored', async (t) => {
  const progress: ExploreProgress[] = [];
  const report = await explore(correct, { onProgress: (each) => progress.push(each) });
  t.strictSame([report.failures, report.unconfirmed, report.ok], [[], [], true]);
  t.strictSame(report.inapplicable, ['stale-list']);
  t.strictSame(report.ignored, ['Secret/db:data.key']);
  // Two writes with four faults each, a read, and at least the first event with two.
  t.ok(report.trials >= 11, `${report.trials} trials`);
  const planned = report.trials + report.notReached.length;
  t.strictSame(
    [progress[0], progress.at(-1)],
    [0, planned].map((done) => ({ done, planned, failed: 0 })),
  );
  t.strictSame(await cluster.list('Secret'), [], 'the cluster is restored');
});

await t.test('a failure names the fault, shows the requests and the difference, and replays', async (t) => {
  const { ok, trials, failures, summary } = await explore(leaky, { faults: ['restart'] });
  t.strictSame([ok, trials, failures.length], [false, 2, 1]);
  const [failure = assert.fail()] = failures;
  t.equal(failure.fault, 'stopped after creating a Secret, before patching ConfigMap/db');
  t.match(failure.differences, [/^Secret\/db-\w{5}, Secret\/db-\w{5} are 2 objects instead of 1$/u]);
  t.ok(failure.requests.includes('create Secret: 201, and the operator is stopped   <- the fault'));
  t.match(summary, /^1 of 2 trials failed\./u);
  t.match(
    summary,
    containing(`  replay: {"type":"restart","verb":"create","target":"Secret/*","step":1,"occurrence":1}`),
  );
  const again = await explore(leaky, { replay: failure.replay });
  t.match(again, { trials: 1, failures: [{ fault: failure.fault }] });
});

await t.test('a failed list that is taken for an empty one is found, although the first list is empty', async (t) => {
  const careless: Reconcile = async (client, object) => {
    // Two reconciliations before the annotation, so that the scenario waits for both.
    if (object.metadata.annotations?.['secret'] !== undefined) return;
    for (let i = 0; i < 2; i++) {
      const { items } = await client.list(secrets, inDefault).catch(() => ({ items: [] }));
      if (items.length === 0) await client.create(secrets, newSecret({ generateName: 'db-' }), inDefault);
    }
    await annotate(client, object, 'done');
  };
  t.match(await explore(careless, { faults: ['fail-read'], targets: ['Secret'] }), {
    trials: 2,
    failures: [
      {
        fault: 'listing Secret failed with 500',
        differences: [/are 2 objects instead of 1$/u],
        replay: { occurrence: 2 },
      },
    ],
  });
});

await t.test('a read is failed in the pass that an operator makes after a delay', async (t) => {
  /** Its second look at the Secret takes an error for a damaged one. */
  const requeuing: Reconcile = async (client, object) => {
    if (object.metadata.annotations?.['secret'] !== undefined) return;
    await correct(client, object);
    const check = async (): Promise<unknown> =>
      await client.get(secrets, 'db', inDefault).catch(async () => await client.delete(secrets, 'db', inDefault));
    setTimeout(() => void check().catch(() => undefined), 700);
  };
  t.match(await explore(requeuing, { faults: ['fail-read'], targets: ['Secret'], patience: 1000 }), {
    failures: [{ differences: ['Secret/db is missing'], replay: { step: 1, occurrence: 2 } }],
  });
});

await t.test('events alone do not show that the operator has noticed the scenario', async (t) => {
  const operator: ExploreOptions['operator'] = async ({ kubeconfigPath }) => {
    const client = new RestClient(await loadKubeconfig(kubeconfigPath));
    const stop = new AbortController();
    const watching = Array.fromAsync(client.watch(configMaps, { ...selection, signal: stop.signal })).catch(() => []);
    return {
      async stop() {
        stop.abort();
        await watching;
        await client[Symbol.asyncDispose]();
      },
    };
  };
  const scenario = async (): Promise<unknown> => await cluster.apply(db);
  t.match(await explore(correct, { operator, scenario, budget: { trials: 1 } }), { missedScenario: true });
});

await t.test("a trial's sleep ends when the objects match, unless the scenario needs its time", async (t) => {
  const sleepsOf = async (needsTime: boolean): Promise<unknown[]> => {
    const wasFull: boolean[] = [];
    const report = await explore(correct, {
      faults: ['lose-response'],
      targets: ['Secret'],
      patience: undefined,
      async scenario({ sleep }) {
        await cluster.apply(db);
        const startMs = performance.now();
        await sleep('1500ms');
        wasFull.push(performance.now() - startMs >= 1400);
        await cluster.get('Secret/db');
        if (needsTime) assert.ok(wasFull.at(-1));
      },
    });
    return [report.trials, report.failures, report.unconfirmed, wasFull[0], wasFull.at(-1)];
  };
  t.strictSame(await sleepsOf(false), [1, [], [], true, false]);
  t.strictSame(await sleepsOf(true), [1, [], [], true, true]);
});

await t.test('a lagging watch catches up even if the operator and the garbage collector never rest', async (t) => {
  let creations = 0;
  /** While the ConfigMap is in its cache, it creates a Secret with that owner at every event. */
  const operator: ExploreOptions['operator'] = async ({ kubeconfigPath }) => {
    const client = new RestClient(await loadKubeconfig(kubeconfigPath));
    const stop = new AbortController();
    let uid: string | undefined;
    const running = Promise.allSettled(
      [configMaps, secrets].map(async (resource) => {
        for await (const { type, object } of client.watch(resource, { ...selection, signal: stop.signal })) {
          if (resource === configMaps) uid = type === 'DELETED' ? undefined : object.metadata.uid;
          if (uid === undefined) continue;
          creations++;
          const ownerReferences = [{ apiVersion: 'v1', kind: 'ConfigMap', name: 'db', uid }];
          await client
            .create(secrets, newSecret({ ...db.metadata, ownerReferences }), inDefault)
            .catch(() => undefined);
        }
      }),
    );
    return {
      async stop() {
        stop.abort();
        await running;
        await client[Symbol.asyncDispose]();
      },
    };
  };
  const scenario = async (): Promise<void> => {
    creations = 0;
    await cluster.apply(db);
    await cluster.waitFor('Secret/db');
    await cluster.delete('ConfigMap/db');
  };
  const replay = { type: 'lag-watch', target: 'ConfigMap/db', occurrence: 2 } as const;
  t.match(await explore(correct, { operator, scenario, replay }), { ok: true, trials: 1 });
  t.ok(creations < 60, `${creations} creations in the last run`);
});

await t.test('an invariant catches a leak that `ignore` hides', async (t) => {
  const options = { replay: { type: 'lose-response', target: 'Secret' }, ignore: ['Secret'] } as const;
  t.equal((await explore(leaky, options)).ok, true);
  const invariant = async (): Promise<void> => assert.equal((await cluster.list('Secret')).length, 1, 'one Secret');
  t.match((await explore(leaky, { ...options, invariant })).failures, [
    { reason: /^the invariant threw: one Secret/u },
  ]);
});

await t.test('a trial fails if the cluster never settles', async (t) => {
  let hasFailed = false;
  const restless: Reconcile = async (client, object) => {
    if (hasFailed) await annotate(client, object, randomUUID().slice(0, 8));
    else
      await correct(client, object).catch((error: unknown) => {
        hasFailed = true;
        throw error;
      });
  };
  const { failures } = await explore(restless, {
    replay: { type: 'refuse', target: 'Secret' },
    async scenario() {
      hasFailed = false;
      await cluster.apply(db);
      await cluster.waitFor('ConfigMap/db', ({ metadata }) => metadata.annotations?.['secret']);
      await cluster.settle(hasFailed ? { timeout: 300 } : {});
    },
  });
  t.match(failures, [{ reason: /^the cluster did not settle within 300 ms/u }]);
});

await t.test('a scenario that hangs is a failure, and ends the exploration', async (t) => {
  let runs = 0;
  const { failures, notReached } = await explore(correct, {
    timeout: '2s',
    async scenario() {
      await cluster.apply(db);
      await cluster.waitFor('ConfigMap/db', ({ metadata }) => metadata.annotations?.['secret']);
      if (runs > 0) await new Promise(() => {});
    },
    onProgress: () => runs++,
  });
  t.match(failures, [{ reason: 'the scenario has not finished a step after 4000 ms' }]);
  t.ok(notReached.length >= 9);
});

await t.test("the scenario's signal is aborted when its run has failed, and only then", async (t) => {
  const signals: AbortSignal[] = [];
  const { failures } = await explore(leaky, {
    replay: { type: 'lose-response', target: 'Secret' },
    async scenario({ signal }) {
      signals.push(signal);
      await cluster.apply(db);
      await cluster.waitFor('ConfigMap/db', ({ metadata }) => metadata.annotations?.['secret']);
      await cluster.settle().catch(() => t.ok(signal.aborted, 'before settle() rejects'));
    },
  });
  const reason = 'the objects differ from the run without faults after step 1';
  t.match(failures, [{ reason }]);
  t.strictSame(
    signals.filter(({ aborted }) => aborted).map((each) => String(each.reason)),
    [`ClusterError: ${reason}`],
  );
  t.ok(signals.at(-1)?.aborted);
});

await t.test('an interrupted start is not awaited, and a failing stop() fails only its trial', async (t) => {
  const operator: ExploreOptions['operator'] = async ({ kubeconfigPath }) => {
    await using client = new RestClient(await loadKubeconfig(kubeconfigPath));
    const error = await client.create(configMaps, db, inDefault).then(
      () => undefined,
      (each: unknown) => each,
    );
    if (error !== undefined && !isStatusError(error)) await new Promise(() => {});
    return { stop: () => assert.notEqual(isStatusError(error) && error.code, 500, 'refused') };
  };
  const options = { operator, scenario: () => undefined, ignore: ['ConfigMap'] };
  t.match(await explore(correct, { ...options, faults: ['restart'] }), { ok: true, trials: 1 });
  t.match(await explore(correct, { ...options, replay: { type: 'refuse' } }), {
    failures: [{ reason: 'the operator did not stop: refused' }],
  });
});

await t.test('the budget ends the exploration, and the report lists the remaining faults', async (t) => {
  const report = await explore(correct, { budget: { trials: 2 }, faults: ['refuse'] });
  t.match(report, {
    ok: true,
    trials: 2,
    summary:
      /^0 of 2 trials failed\.\nNot tried: 1 fault beyond the trial limit \("budget.trials"\); .*\nIgnored, since they differ without faults too:\n {2}Secret\/db:data\.key$/u,
  });
  t.strictSame(
    report.notReached.map(({ reason }) => reason),
    ['budget'],
  );
  const missed = await explore(correct, { replay: { type: 'restart', target: 'Pod' } });
  t.match(missed, { ok: false, trials: 0, notReached: [{ reason: 'not triggered' }] });
});

await t.test('explore refuses invalid options, and scenarios that fail or vary without faults', async (t) => {
  const invariant = (): never => assert.fail('wrong');
  await t.rejects(explore(correct, { invariant }), { message: 'without any fault, the invariant threw: wrong' });
  await t.rejects(explore(correct, { faults: ['stale-list'] }), {
    message: /no request .* that stale-list could affect/u,
  });
  const settling = async (): Promise<never> => (await cluster.settle()) as never;
  await t.rejects(explore(correct, { operator: settling }), { message: /must not call settle/u });
  let runs = 0;
  const scenario = async (): Promise<unknown> =>
    await cluster.apply(Array.from({ length: ++runs }, (_, i) => newSecret({ name: `s${i}` })));
  await t.rejects(explore(correct, { scenario, patience: 1 }), { message: /^runs without faults differ.*\n.*Secret/u });
  await t.rejects(explore(correct, { scenario: async () => await explore(correct) }), { message: /already running/u });
  for (const [options, message] of [
    [{ scenario: undefined }, /"scenario" must be a function/u],
    [{ faults: ['crash'] }, /"faults" must be an array of refuse/u],
    [{ ignore: ['status.x'] }, /"ignore" must be/u],
    [{ budget: 5 }, /"budget" must be an object/u],
    [{ budget: { runs: 5 } }, /unknown option "runs"/u],
    [{ targets: ['a/b/c/d'] }, /"targets" must be an array of KIND/u],
    [{ targets: ['Pod'] }, /^no fault matches the option "targets"; this scenario has .*Secret\/db/u],
    [{ shard: '3/2' }, /"shard" must be INDEX\/COUNT/u],
    [{ parallel: { clusters: 2 } }, /"setUp" must be a function/u],
    [{ replay: { type: 'lag-watch', step: 1, releaseStep: 1 } }, /"releaseStep" requires an earlier "step"/u],
    [{ replay: { type: 'stale-list' } }, /"restartStep" must be/u],
  ] as const)
    await t.rejects(explore(correct, options as never), { message });
});
