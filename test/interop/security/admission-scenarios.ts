/** The admission plugins that hardening guides enable, and PodSecurity. */
import { EtcdClient } from '@naru/etcd-client';
import type { Answer } from '../differential/request.ts';
import { grantJoe } from './authorization-scenarios.ts';
import { outcomeOf, type Context, type Results, type Scenario } from './scenario.ts';

const CORE = '/api/v1/namespaces/default';
const MERGE = 'application/merge-patch+json';
const container = (name: string, fields: object = {}): object => ({ name, image: 'i:1', ...fields });
const pod = (spec: object = {}): object => ({
  metadata: { name: 'p' },
  spec: { containers: [container('c')], ...spec },
});
const workload = (spec: object): object => ({
  metadata: { name: 'w' },
  spec: {
    selector: { matchLabels: { a: 'b' } },
    template: { metadata: { labels: { a: 'b' } }, spec: { containers: [container('c')], ...spec } },
  },
});

async function podCases({ ask }: Context): Promise<Results> {
  const created = await ask('POST', `${CORE}/pods`, {
    body: pod({ initContainers: [container('init', { imagePullPolicy: 'Never' })] }),
  });
  const privileged = { containers: [container('c', { securityContext: { privileged: true } })] };
  const ephemeral = { spec: { ephemeralContainers: [container('e', { securityContext: { privileged: true } })] } };
  return {
    'pull policies': JSON.stringify(created.body).match(/"imagePullPolicy":"\w+"/gu),
    'a privileged pod': outcomeOf(await ask('POST', `${CORE}/pods`, { body: pod(privileged) })),
    'a privileged template': outcomeOf(
      await ask('POST', '/apis/apps/v1/namespaces/default/deployments', { body: workload(privileged) }),
    ),
    'a privileged ephemeral container': outcomeOf(
      await ask('PATCH', `${CORE}/pods/p/ephemeralcontainers`, { body: ephemeral, type: MERGE }),
    ),
  };
}

async function serviceCases({ ask }: Context): Promise<Results> {
  const service = (externalIPs: string[]): object => ({
    metadata: { name: 's' },
    spec: { ports: [{ port: 80 }], externalIPs },
  });
  return {
    'a Service with an external IP': outcomeOf(await ask('POST', `${CORE}/services`, { body: service(['192.0.2.5']) })),
    'a Service without one': outcomeOf(await ask('POST', `${CORE}/services`, { body: service([]) })),
    'an added external IP': outcomeOf(
      await ask('PATCH', `${CORE}/services/s`, { body: service(['192.0.2.5']), type: MERGE }),
    ),
  };
}

/** The buckets refill at one token per second at least, so only the first rejection is certain. */
async function eventCases({ ask }: Context): Promise<Results> {
  const event = {
    metadata: { generateName: 'e' },
    involvedObject: { kind: 'Pod', namespace: 'default', name: 'p' },
    source: { component: 'c' },
  };
  const first = await ask('POST', `${CORE}/events`, { body: event });
  const both = ({ body }: Answer): boolean => JSON.stringify(body).includes('[limit');
  const limited = await ask('POST', `${CORE}/events`, { body: event, until: both });
  const dryRun = await ask('POST', `${CORE}/events?dryRun=All`, { body: event });
  return { events: [first.status, limited.body, dryRun.status] };
}

async function ownerCases(context: Context): Promise<Results> {
  const { ask } = context;
  await grantJoe(context, [
    { verbs: ['get', 'create', 'patch'], resources: ['configmaps'] },
    { verbs: ['update'], resources: ['secrets/finalizers'] },
  ]);
  const owned = (kind: string, blockOwnerDeletion: boolean): object => ({
    metadata: { name: 'owned', ownerReferences: [{ apiVersion: 'v1', kind, name: 'o', uid: '1', blockOwnerDeletion }] },
  });
  const results: Results = {};
  for (const [kind, blocks] of [
    ['Pod', false],
    ['Pod', true],
    ['Secret', true],
    ['Unknown', true],
  ] as const)
    results[`an owner ${kind}, blocking ${blocks}`] = outcomeOf(
      await ask('POST', `${CORE}/configmaps?dryRun=All`, { token: 'joe', body: owned(kind, blocks) }),
    );
  await ask('POST', `${CORE}/configmaps`, { body: { metadata: { name: 'owned' } } });
  for (const [name, body] of Object.entries({
    'a new owner': owned('Pod', false),
    'other fields': { data: { a: 'b' } },
  }))
    results[`a patch with ${name}`] = outcomeOf(
      await ask('PATCH', `${CORE}/configmaps/owned`, { token: 'joe', body, type: MERGE }),
    );
  return results;
}

async function podSecurityCases({ ask, server }: Context): Promise<Results> {
  await using etcd = new EtcdClient({ endpoints: [server.storeUrl] });
  const results: Results = {};
  const namespaces = {
    'enforce-only': { enforce: 'baseline' },
    'own-warn': { enforce: 'baseline', warn: 'privileged' },
    'invalid-level': { enforce: 'Baseline' },
    'invalid-version': { enforce: 'baseline', 'enforce-version': '1.30' },
    exempt: { enforce: 'restricted' },
  };
  for (const [name, own] of Object.entries(namespaces)) {
    const labels = Object.fromEntries(
      Object.entries(own).map(([mode, value]) => [`pod-security.kubernetes.io/${mode}`, value]),
    );
    // The plugin rejects invalid labels, which a namespace has only from a time when it was disabled.
    const value = JSON.stringify({
      kind: 'Namespace',
      apiVersion: 'v1',
      metadata: { name, labels },
      status: { phase: 'Active' },
    });
    await etcd.put({ key: Buffer.from(`/registry/namespaces/${name}`), value: Buffer.from(value) });
    await ask('POST', `/api/v1/namespaces/${name}/serviceaccounts`, { body: { metadata: { name: 'default' } } });
    const created = await ask('POST', `/api/v1/namespaces/${name}/pods`, { body: pod({ hostPID: true }) });
    const warned = await ask('POST', `/apis/apps/v1/namespaces/${name}/deployments`, {
      body: workload({ hostPID: true }),
    });
    results[`PodSecurity in ${name}`] = [outcomeOf(created), created.headers['warning'], warned.headers['warning']];
  }
  return results;
}

const eventLimits = (...limits: object[]): object => ({
  name: 'EventRateLimit',
  configuration: { kind: 'Configuration', apiVersion: 'eventratelimit.admission.k8s.io/v1alpha1', limits },
});
const podSecurity = {
  name: 'PodSecurity',
  configuration: {
    kind: 'PodSecurityConfiguration',
    apiVersion: 'pod-security.admission.config.k8s.io/v1',
    exemptions: { namespaces: ['exempt'] },
  },
};

function admission(name: string, ...plugins: object[]): Scenario {
  return {
    name: `admission: ${name}`,
    flags: [
      '--enable-admission-plugins=AlwaysPullImages,DenyServiceExternalIPs,EventRateLimit,OwnerReferencesPermissionEnforcement',
      '--admission-control-config-file={{dir}}/admission.json',
      '--allow-privileged=false',
    ],
    files: { 'admission.json': { kind: 'AdmissionConfiguration', apiVersion: 'apiserver.config.k8s.io/v1', plugins } },
  };
}

export const admissionScenarios: readonly Scenario[] = [
  {
    ...admission(
      'hardened',
      eventLimits(
        { type: 'Namespace', qps: 1, burst: 2 },
        { type: 'SourceAndObject', qps: 1, burst: 2 },
        { type: 'Server', qps: 1000, burst: 1000 },
      ),
      podSecurity,
    ),
    async run(context) {
      await context.ask('POST', `${CORE}/serviceaccounts`, { body: { metadata: { name: 'default' } } });
      const results: Results = {};
      for (const cases of [podCases, serviceCases, eventCases, ownerCases, podSecurityCases])
        Object.assign(results, await cases(context));
      return results;
    },
  },
  admission('EventRateLimit without limits', podSecurity),
  admission('a rate of zero', eventLimits({ type: 'User', qps: 0, burst: 1 })),
];
