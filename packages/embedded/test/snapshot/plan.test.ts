import t from '@naru/testkit/tap';
import { isClusterState, planRestore, type Entry } from '../../src/snapshot/plan.ts';

/** Entries from `KEY=UID:CONTENT`, oldest first. */
const entries = (...texts: string[]): Entry[] =>
  texts.map((text, createRevision) => {
    const [key = '', value = ''] = text.split('=');
    return { key: `/registry/${key}`, value: Buffer.from(value), createRevision };
  });
const uidOf = (value: Buffer): string | undefined => /^(.+):/u.exec(value.toString())?.[1];

const crd = 'apiextensions.k8s.io/customresourcedefinitions/ferries.example.com';
const ferry = 'example.com/ferries/sea/one';
const heartbeat = 'leases/kube-node-lease/node-1';

const cases: readonly [name: string, current: string[], wanted: string[], steps: string[]][] = [
  ['equal contents need no write', ['pods/a/p=1:x'], ['pods/a/p=1:x'], []],
  ['a changed object is put', ['pods/a/p=1:y'], ['pods/a/p=1:x'], ['put pods/a/p']],
  [
    'an object with another UID is deleted first',
    ['pods/a/p=2:x'],
    ['pods/a/p=1:x'],
    ['delete pods/a/p', 'put pods/a/p'],
  ],
  ['a value without a UID is put', ['ranges/30000=b'], ['ranges/30000=a'], ['put ranges/30000']],
  ['older objects are put first', [], ['replicasets/a/r=1:', 'pods/a/p=2:'], ['put replicasets/a/r pods/a/p']],
  [
    'contents go before their CRD and namespace, and come back after them',
    [`${ferry}=1:`, `${crd}=2:`, 'namespaces/sea=3:'],
    [`${ferry}=4:`, `${crd}=5:`, 'namespaces/sea=6:'],
    [`delete ${ferry}`, `delete ${crd} namespaces/sea`, `put ${crd} namespaces/sea`, `put ${ferry}`],
  ],
  ['a heartbeat is not rewound', [`${heartbeat}=1:late`], [`${heartbeat}=1:early`], []],
  [
    'the Lease of a replaced node is replaced',
    [`${heartbeat}=2:`],
    [`${heartbeat}=1:`],
    [`delete ${heartbeat}`, `put ${heartbeat}`],
  ],
  ['the Lease of a later node is deleted', [`${heartbeat}=1:`], [], [`delete ${heartbeat}`]],
  ['other Leases are rewound', ['leases/a/leader=1:late'], ['leases/a/leader=1:early'], ['put leases/a/leader']],
];

for (const [name, current, wanted, expected] of cases) {
  const steps = planRestore(entries(...current), entries(...wanted), uidOf);
  const described = steps.map((step) =>
    [step.type, ...step.entries.map(({ key }) => key.slice('/registry/'.length))].join(' '),
  );
  t.strictSame(described, expected, name);
}

t.strictSame(
  ['/registry/.create-fence', '/registry/masterleases/127.0.0.1/a', '/registry/pods/a/p'].map(isClusterState),
  [false, false, true],
  "the API server's own keys are left alone",
);
