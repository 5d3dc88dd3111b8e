/** Variants of examples/operator with one bug each, of the kinds that Sieve (OSDI 2022) found in real operators. */
import type { Fault } from '@naru/naru';

/** Replaces a text that occurs once in a file of the example. */
export type Edit = readonly [file: string, before: string, after: string];

export interface PlantedBug {
  readonly name: string;
  readonly edits: readonly Edit[];
  /** The scenario's operations on the Ferry. */
  readonly steps: readonly ('create' | 'delete')[];
  /** The fault that exposes the bug, and the damage that the report must show. */
  readonly fault: Fault;
  readonly difference: RegExp;
}

const RECONCILER = 'src/reconciler.ts';
const CONTROLLER = 'src/controller.ts';

const insertBefore = (file: string, anchor: string, text: string): Edit => [file, anchor, `${text}\n${anchor}`];

const allow = (group: string, resource: string, verbs: string): Edit => [
  'rbac.yaml',
  'rules:\n',
  `rules:\n  - { apiGroups: ['${group}'], resources: [${resource}], verbs: [${verbs}] }\n`,
];

const addTest = (name: string, body: string): Edit =>
  insertBefore('test/operator-tests.ts', "  test('a new image", `  test('${name}', async () => {${body}});`);

/** The phase Terminating also serves as the record that the cleanup is done, but it is written first. */
const leak: PlantedBug = {
  name: 'a leak after a crash',
  edits: [
    ['crds/ferries.yaml', '[Pending, Ready]', '[Pending, Ready, Terminating]'],
    [
      RECONCILER,
      'await this.#removeFromTimetable(ferry);',
      `if (ferry.status?.phase !== 'Terminating') {
        const body = { status: { phase: 'Terminating' } };
        await this.#custom.patchNamespacedCustomObjectStatus({ ...target, body }, mergePatch);
        await this.#removeFromTimetable(ferry);
      }`,
    ],
    addTest(
      'a deleted Ferry is Terminating',
      `await cluster.apply({ ...ferry('one'), metadata: { name: 'one', finalizers: ['example.com/other'] } });
      await cluster.waitFor('Ferry/one', isReady);
      await cluster.delete('Ferry/one');
      await cluster.waitFor('Ferry/one', (each) => each.status.phase === 'Terminating');`,
    ),
  ],
  steps: ['create', 'delete'],
  fault: { type: 'restart', verb: 'patch', target: 'Ferry/one/status', step: 2 },
  difference: /^ConfigMap\/timetable:data\.one is "Mapo to Yeouido" instead of absent$/mu,
};

/** A Secret with a generated name is created again if the operator has not learned that name. */
const duplicate: PlantedBug = {
  name: 'a duplicate after a lost response',
  edits: [
    allow('', 'secrets', 'create'),
    insertBefore(
      RECONCILER,
      'await this.#addToTimetable(ferry);',
      `if (ferry.metadata.annotations?.['example.com/secret'] === undefined) {
        const { ownerReferences } = deploymentFor(ferry).metadata;
        const secret = await this.#core.createNamespacedSecret({
          namespace,
          body: { metadata: { generateName: name + '-', ownerReferences }, stringData: { token: crypto.randomUUID() } },
        });
        const body = { metadata: { annotations: { 'example.com/secret': secret.metadata.name } } };
        await this.#custom.patchNamespacedCustomObject({ ...target, body }, mergePatch);
      }`,
    ),
    addTest(
      'a Ferry has one Secret',
      `await cluster.apply(ferry('one'));
      const { metadata } = await cluster.waitFor('Ferry/one', isReady);
      const names = (await cluster.list('Secret')).map((each) => each.metadata.name);
      assert.deepEqual(names, [metadata.annotations['example.com/secret']]);`,
    ),
  ],
  steps: ['create'],
  fault: { type: 'lose-response', verb: 'create', target: 'Secret/*', step: 1 },
  difference: /^Secret\/one-\w+, Secret\/one-\w+ are 2 objects instead of 1$/mu,
};

/**
 * The informer lists as client-go does, and a Deployment is deleted by name if the cached Ferry is being deleted. After a
 * restart, the cache can hold an earlier Ferry of that name.
 */
const wrongDelete: PlantedBug = {
  name: 'a wrong delete from a stale cache',
  edits: [
    allow('apps', 'deployments', 'delete'),
    [CONTROLLER, 'listClusterCustomObject(ferries)', "listClusterCustomObject({ ...ferries, resourceVersion: '0' })"],
    insertBefore(
      CONTROLLER,
      'let isStopped = false;',
      `const deletions = new WorkQueue(async (key) => {
        const [namespace, name] = key.split('/');
        await apps.deleteNamespacedDeployment({ namespace, name }).catch((error) => {
          if (error.code !== 404) throw error;
        });
      }, onError);
      for (const event of ['add', 'update'])
        informers[0].on(event, ({ metadata }) => {
          if (metadata.deletionTimestamp) deletions.add(metadata.namespace + '/' + metadata.name);
        });`,
    ),
    insertBefore(CONTROLLER, 'await queue.stop();', 'await deletions.stop();'),
    addTest(
      'the Deployment is deleted without waiting for other finalizers',
      `await cluster.apply({ ...ferry('one'), metadata: { name: 'one', finalizers: ['example.com/other'] } });
      await cluster.waitFor('Ferry/one', isReady);
      await cluster.delete('Ferry/one');
      await cluster.waitForDeletion('Deployment/one');`,
    ),
  ],
  steps: ['create', 'delete', 'create'],
  fault: { type: 'stale-list', restartStep: 3 },
  difference: /^Deployment\/one was created after the restart instead of in step 3$/mu,
};

/** Each pod gets a ConfigMap, which is deleted only if the operator sees the pod while it terminates. */
const edgeTriggered: PlantedBug = {
  name: 'an edge-triggered cleanup',
  edits: [
    allow('', 'pods', 'list, watch'),
    allow('', 'configmaps', 'create, delete'),
    [CONTROLLER, 'import { AppsV1Api,', 'import { AppsV1Api, CoreV1Api,'],
    insertBefore(
      CONTROLLER,
      'let isStopped = false;',
      `const core = config.makeApiClient(CoreV1Api);
      const logbooks = new WorkQueue(async (key) => {
        const [verb, namespace, name] = key.split('/');
        const request =
          verb === 'create'
            ? core.createNamespacedConfigMap({ namespace, body: { metadata: { name } } })
            : core.deleteNamespacedConfigMap({ namespace, name });
        await request.catch((error) => {
          if (error.code !== 404 && error.code !== 409) throw error;
        });
      }, onError);
      const listPods = async () => await core.listPodForAllNamespaces({ labelSelector: FERRY_LABEL });
      const pods = makeInformer(config, '/api/v1/pods', listPods, FERRY_LABEL);
      pods.on('add', ({ metadata }) => logbooks.add(['create', metadata.namespace, metadata.name].join('/')));
      pods.on('update', ({ metadata }) => {
        if (metadata.deletionTimestamp) logbooks.add(['delete', metadata.namespace, metadata.name].join('/'));
      });
      informers.push(pods);`,
    ),
    insertBefore(CONTROLLER, 'await queue.stop();', 'await logbooks.stop();'),
    addTest(
      'a pod has a ConfigMap until it is deleted',
      `await cluster.apply(ferry('one'));
      await cluster.waitFor('Ferry/one', isReady);
      const logbook = 'ConfigMap/' + (await podOf('one')).metadata.name;
      await cluster.waitFor(logbook, () => true);
      await cluster.delete('Ferry/one');
      await cluster.waitForDeletion(logbook);`,
    ),
  ],
  steps: ['create', 'delete'],
  fault: { type: 'expire-watch', target: 'Pod/*', step: 2 },
  difference: /^ConfigMap\/one-.* should not exist$/mu,
};

/** A conflict is not retried, since the other write causes an event. But events that keep the generation are filtered out. */
const droppedConflict: PlantedBug = {
  name: 'a dropped conflict',
  edits: [
    [
      CONTROLLER,
      'await reconciler.reconcile(namespace, name);',
      `await reconciler.reconcile(namespace, name).catch((error) => {
        if (error.code !== 409) throw error;
      });`,
    ],
    insertBefore(CONTROLLER, 'let isStopped = false;', 'const generations = new Map();'),
    [
      CONTROLLER,
      '({ metadata }) => queue.add(`${metadata?.namespace}/${metadata?.name}`)',
      `({ kind, metadata: { namespace, name, uid, generation } }) => {
        if (kind !== 'Ferry' || generations.get(uid) !== generation) queue.add(namespace + '/' + name);
        generations.set(uid, generation);
      }`,
    ],
  ],
  steps: ['create', 'delete'],
  fault: { type: 'refuse', code: 409, verb: 'patch', target: 'Ferry/one' },
  // It depends on whether the finalizer was being added or removed.
  difference: /^(?:Deployment\/one is missing|Ferry\/one should not exist)$/mu,
};

export const plantedBugs: readonly PlantedBug[] = [leak, duplicate, wrongDelete, edgeTriggered, droppedConflict];
