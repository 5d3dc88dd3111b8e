import t from '@naru/testkit/tap';
import { daemonSets, statefulSets } from '@naru/api';
import {
  planHistory,
  planTruncation,
  REVISION_HASH_LABEL,
  templateOf,
  type RevisionOwner,
} from '../src/history/plan.ts';

const HASH = 'controller-revision-hash';

await t.test('each template has one ControllerRevision, and a rollback makes it the latest', (t) => {
  const owner = (image: string): RevisionOwner => ({
    object: {
      apiVersion: 'apps/v1',
      kind: 'DaemonSet',
      metadata: { name: 'a', namespace: 'default', uid: 'o', annotations: { 'kubernetes.io/change-cause': image } },
    },
    resource: { kind: 'DaemonSet', group: 'apps', version: 'v1' } as RevisionOwner['resource'],
    template: { metadata: { labels: { app: 'a' } }, spec: { containers: [{ name: 'c', image }] } },
    collisionCount: undefined,
    hashLabel: HASH,
  });
  const first = planHistory(owner('v1'), []);
  t.match(first, {
    write: 'create',
    update: { revision: 1, metadata: { namespace: 'default', ownerReferences: [{ uid: 'o' }] } },
  });
  t.same(templateOf(first.update), owner('v1').template);
  t.equal(
    JSON.stringify(first.update.data),
    '{"spec":{"template":{"$patch":"replace","metadata":{"labels":{"app":"a"}},"spec":{"containers":[{"image":"v1","name":"c"}]}}}}',
    'as kubectl 1.34 encodes it',
  );
  const metadata = { creationTimestamp: '2020-01-01T00:00:00Z' };
  t.match(planHistory({ ...owner('v1'), template: { metadata } }, []).update.data, {
    spec: { template: { metadata } },
  });
  const { name, labels, annotations } = first.update.metadata;
  t.same(labels, { app: 'a', [HASH]: name.slice('a-'.length) });
  t.same(annotations, { 'kubernetes.io/change-cause': 'v1' });
  t.match(planHistory(owner('v1'), [first.update]), { write: 'none', update: first.update });
  const second = planHistory(owner('v2'), [first.update]);
  t.match(second, { write: 'create', update: { revision: 2 } });
  const back = planHistory(owner('v1'), [first.update, second.update]);
  t.match(back, { write: 'update', update: { revision: 3, metadata: { name: first.update.metadata.name ?? '' } } });
  t.match(
    planHistory(owner('v2'), [first.update, { ...second.update, revision: 1 }]),
    { write: 'update', update: { revision: 2 } },
    'the current template does not share its number with another',
  );
  const twins = ['b', 'a'].map((name) => ({
    ...first.update,
    metadata: { name, creationTimestamp: '2020-01-01T00:00:00Z' },
  }));
  t.equal(planHistory(owner('v1'), twins).update.metadata.name, 'b', 'the name breaks a tie');
  t.same(planTruncation(back.all, new Set([back.update.metadata.name ?? '']), 0), [second.update]);
  t.same(planTruncation(back.all, new Set([back.update.metadata.name ?? '']), 1), []);
  t.end();
});

await t.test('a revision that release 0.1.0-3 stored still matches its template', (t) => {
  const metadata = { labels: { app: 'statefulset' } };
  const spec = {
    containers: [
      {
        args: ['a && b'],
        image: 'v:2',
        imagePullPolicy: 'IfNotPresent',
        name: 'c',
        resources: {},
        terminationMessagePath: '/dev/termination-log',
        terminationMessagePolicy: 'File',
      },
    ],
    dnsPolicy: 'ClusterFirst',
    restartPolicy: 'Always',
    schedulerName: 'default-scheduler',
    securityContext: {},
    terminationGracePeriodSeconds: 0,
  };
  const stored = {
    apiVersion: 'apps/v1',
    kind: 'ControllerRevision',
    metadata: { name: 'statefulset-bfdfb569d', labels: { ...metadata.labels, [REVISION_HASH_LABEL]: 'bfdfb569d' } },
    data: { spec: { template: { $patch: 'replace', metadata: { creationTimestamp: null, ...metadata }, spec } } },
    revision: 2,
  };
  for (const time of [{}, { creationTimestamp: '2020-01-01T00:00:00Z' }]) {
    const owner: RevisionOwner = {
      object: { apiVersion: 'apps/v1', kind: 'StatefulSet', metadata: { name: 'statefulset', uid: 'o' } },
      resource: statefulSets,
      template: { metadata: { ...metadata, ...time }, spec },
      collisionCount: 0,
      hashLabel: REVISION_HASH_LABEL,
    };
    t.strictSame(planHistory(owner, [stored]), { write: 'none', update: stored, all: [stored], duplicates: [] });
  }
  t.end();
});

await t.test('a template with a creationTimestamp matches its revision, instead of rolling out forever', (t) => {
  const owner: RevisionOwner = {
    object: { apiVersion: 'apps/v1', kind: 'DaemonSet', metadata: { name: 'a', namespace: 'default', uid: 'a' } },
    resource: daemonSets,
    template: { metadata: { creationTimestamp: '2021-01-01T00:00:00Z' }, spec: { containers: [{ name: 'c' }] } },
    collisionCount: undefined,
    hashLabel: 'controller-revision-hash',
  };
  t.equal(planHistory(owner, [planHistory(owner, []).update]).write, 'none');
  t.end();
});
