/** Encryption at rest. */
import { createCipheriv } from 'node:crypto';
import { EtcdClient } from '@naru/etcd-client';
import type { Context, Results, Scenario } from './scenario.ts';

const secretOf = (name: string): Buffer => Buffer.alloc(32, name);
const aescbc = (name: string): object => ({ aescbc: { keys: [{ name, secret: secretOf(name).toString('base64') }] } });
const identity = { identity: {} };

type Rule = readonly [resources: readonly string[], ...providers: object[]];

function encryption(name: string, ...rules: Rule[]): Scenario {
  const resources = rules.map(([names, ...providers]) => ({ resources: names, providers }));
  return {
    name: `encryption: ${name}`,
    flags: ['--encryption-provider-config={{dir}}/encryption.json'],
    files: {
      'encryption.json': { kind: 'EncryptionConfiguration', apiVersion: 'apiserver.config.k8s.io/v1', resources },
    },
  };
}

async function storedForms({ server, ask }: Context): Promise<Results> {
  await using etcd = new EtcdClient({ endpoints: [server.storeUrl] });
  const results: Results = {};
  const objects = {
    secrets: {},
    configmaps: {},
    serviceaccounts: {},
    events: { involvedObject: { namespace: 'default' } },
  };
  for (const [resource, fields] of Object.entries(objects)) {
    await ask('POST', `/api/v1/namespaces/default/${resource}`, { body: { metadata: { name: 'a' }, ...fields } });
    const [stored] = (await etcd.range({ key: Buffer.from(`/registry/${resource}/default/a`) })).kvs;
    results[resource] =
      /^k8s:enc:\w+:v1:\w+/u.exec(stored?.value.toString('latin1') ?? '')?.[0] ?? (stored && 'plaintext');
  }
  const iv = Buffer.alloc(16);
  const cipher = createCipheriv('aes-256-cbc', secretOf('second'), iv);
  const old = JSON.stringify({ kind: 'Secret', apiVersion: 'v1', metadata: { name: 'old', namespace: 'default' } });
  const value = Buffer.concat([Buffer.from('k8s:enc:aescbc:v1:second:'), iv, cipher.update(old), cipher.final()]);
  await etcd.put({ key: Buffer.from('/registry/secrets/default/old'), value });
  results["a Secret under the second rule's key"] = (await ask('GET', '/api/v1/namespaces/default/secrets/old')).status;
  return results;
}

export const encryptionScenarios: readonly Scenario[] = [
  {
    ...encryption(
      'joined rules and every spelling',
      [['secrets', 'events'], aescbc('first')],
      [['configmaps.'], aescbc('dot')],
      [['secrets'], aescbc('second')],
      [['*.'], identity],
      [['*.*'], aescbc('rest')],
    ),
    run: storedForms,
  },
  encryption('masked by *.*', [['*.*'], identity], [['secrets'], aescbc('a')]),
  encryption('masked by *.', [['*.'], identity], [['secrets'], aescbc('a')]),
  encryption('a group masked by *.*', [['*.*'], identity], [['*.apps'], aescbc('a')]),
  encryption('a repeated wildcard', [['*.apps'], identity], [['*.apps'], aescbc('a')]),
  encryption('an overlap in one list', [['secrets', '*.'], aescbc('a')]),
  encryption('a duplicate in one list', [['secrets', 'secrets.'], aescbc('a')]),
  encryption('events.k8s.io', [['events.events.k8s.io'], aescbc('a')]),
  encryption('extensions', [['ingresses.extensions'], aescbc('a')]),
  encryption('allocations', [['serviceipallocations'], aescbc('a')]),
  encryption('a null provider', [['secrets'], { identity: null }, aescbc('a')]),
];
