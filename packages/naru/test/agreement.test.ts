// The decision whether a control-plane machine serves, as a table. test/high-availability/agreement.test.ts runs it on machines.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { slow } from '@naru/testkit/scale';
import t from '@naru/testkit/tap';
import type { EncryptionKeys } from '@naru/embedded/stored-data';
import { describeCluster } from '../src/machine/describe-machine.ts';
import type { SavedOptions } from '../src/machine/saved-options.ts';
import { fingerprintSettings, readEncryptionKeys } from '../src/membership/control-plane/fingerprints.ts';
import { ensureClusterPki } from '../src/pki/cluster-pki.ts';
import { pkiOptions } from '../src/pki/pki-options.ts';
import {
  decide,
  forced,
  learn,
  type AgreementRecord,
  type MachineReport,
  type Observation,
} from '../src/spec/agreement.ts';
import { compareEncryption } from '../src/spec/encryption-keys.ts';
import type { ListedMachine } from '../src/spec/machines.ts';
import { defaultOptions } from '../src/spec/options.ts';
import { readAgreement, saveAgreement } from '../src/state/agreement-file.ts';

const machine = (i: number): ListedMachine => ({
  name: `m${i}`,
  address: `192.0.2.${i}`,
  server: `https://192.0.2.${i}:6443`,
  members: [{ name: `kv-${i}`, port: 6450 }],
});
const [self, m2, m3] = [machine(1), machine(2), machine(3)];
const addresses = [self, m2, m3].map(({ address }) => address);
const secrets = (...keys: readonly string[]): EncryptionKeys => [{ resource: 'secrets.', keys }];
const [A, B] = ['aesgcm:a:aa', 'aesgcm:b:bb'];

const store = { id: 'a', revision: 10 };
const list = { version: 5, addresses };
const same = { store, list, settings: [], encryption: [secrets(A)] } satisfies MachineReport;
const restored = { ...same, store: { id: 'b', revision: 1e9 }, list: undefined };
const withoutSelf = (version: number) => ({ ...same, list: { version, addresses: addresses.slice(1) } });
const reading = (...keys: readonly string[]) => ({ ...same, encryption: [secrets(...keys)] });
const saved = (report: MachineReport) => ({ peers: [{ address: m2.address, report }] });
const former = { former: { untilMs: 1, machines: [m2] } };

interface Case extends Partial<Omit<Observation, 'answers'>> {
  /** The reports of m2 and m3; undefined for a machine that does not respond. Default: both agree. */
  readonly peers?: readonly [MachineReport | undefined, MachineReport | undefined];
  readonly record?: AgreementRecord;
  readonly own?: Pick<MachineReport, 'settings' | 'encryption'>;
  readonly isRunning?: true;
  readonly isAlone?: true;
  readonly isForced?: true;
  readonly nowMs?: number;
}

function verdictOf({
  peers = [same, same],
  record: changes,
  own,
  isRunning,
  isAlone,
  isForced,
  nowMs = 0,
  ...seen
}: Case) {
  const machines = isAlone ? undefined : { self, others: [m2, m3] };
  const answers = new Map([m2, m3].flatMap(({ address }, i) => (peers[i] ? [[address, peers[i]] as const] : [])));
  const silent = others.filter((each) => !answers.has(each));
  const observation = { answers, silent, hasLeader: true, voters: addresses, ...seen };
  const before = { store, list, served: [{ name: 'apiserver-1', keys: secrets(A) }], ...changes };
  const record = learn({ machines, record: isForced ? forced(before) : before, observation }, nowMs);
  return decide({ machines, record, observation, own: { ...same, ...own }, isStarting: !isRunning });
}

const off = undefined;
const others = addresses.slice(1);
const writesB = { encryption: [secrets(B, A)] };
const cases: readonly (readonly [title: string, given: Case, action: string, text?: RegExp])[] = [
  ['all agree', {}, 'serve'],
  ['one peer is off', { peers: [off, same] }, 'serve'],
  ['peers of 0.1.0-3 publish nothing', { peers: [{}, {}], hasLeader: false }, 'serve'],
  ['the first start after an upgrade', { record: { store: off, list: off, served: off } }, 'serve'],
  ['no peer responds', { peers: [off, off], hasLeader: false }, 'wait', /no other control-plane machine/u],
  ['no peer responds, but the local members are a quorum', { peers: [off, off] }, 'serve'],

  ['a peer has restored a backup', { peers: [restored, same] }, 'refuse', /restored on m2 .*Join this machine again/u],
  ['that is seen while running', { peers: [restored, same], isRunning: true }, 'refuse'],
  ['only its member tells', { peers: [{ store: restored.store }, same] }, 'refuse'],
  ['the restored peer is off again', { peers: [off, same], record: saved(restored) }, 'refuse'],
  ['--force forgets it', { peers: [off, same], record: saved(restored), isForced: true }, 'serve'],
  ['--force does not override a peer that responds', { peers: [restored, same], isForced: true }, 'refuse'],
  ['a joining machine takes the store of its host', { peers: [restored, same], record: { store: off } }, 'refuse'],
  [
    'a listed peer has an earlier store',
    { record: { store: restored.store }, peers: [same, off] },
    'warn',
    /m2 .* another store/u,
  ],
  [
    'a former machine still serves',
    { record: { ...former, store: restored.store }, isAlone: true },
    'warn',
    /m2 .* another store/u,
  ],
  ['it is no longer asked', { record: { ...former, store: restored.store }, isAlone: true, nowMs: 1 }, 'serve'],
  ['a former machine cannot supersede', { record: former, peers: [restored, off], isAlone: true }, 'warn'],
  ['a local voter corrects the saved store', { peers: [restored, restored], ownStore: restored.store }, 'serve'],

  [
    'a newer list lacks this machine',
    { peers: [withoutSelf(6), same], voters: others },
    'refuse',
    /removed .*can join again/u,
  ],
  ['its own list does', { record: { list: withoutSelf(6).list }, peers: [{}, {}], voters: others }, 'refuse'],
  ['that peer is off again', { peers: [off, off], record: saved(withoutSelf(6)), voters: off }, 'refuse'],
  ['it still votes', { peers: [withoutSelf(6), same] }, 'wait', /`naru member remove kv-1 /u],
  [
    'it voted when it last ran',
    { peers: [off, off], record: { list: withoutSelf(6).list, voters: addresses }, voters: off },
    'wait',
  ],
  [
    '--force forgets its list',
    { peers: [{}, {}], record: { list: withoutSelf(6).list }, voters: others, isForced: true },
    'serve',
  ],
  ['a peer was off while it joined', { peers: [withoutSelf(4), same] }, 'serve'],
  [
    'a join is abandoned',
    { peers: [off, same], voters: [self.address, m3.address] },
    'warn',
    /m2 .* not finished joining.*`naru member remove m2`/u,
  ],

  [
    'a setting is on one machine only',
    { own: { settings: [{ name: '--tls-san', fingerprint: 'x' }] } },
    'warn',
    /m2 .* differs in --tls-san/u,
  ],
  [
    'or on a peer only',
    { peers: [same, { ...same, settings: [{ name: '--tls-san', fingerprint: 'x' }] }] },
    'warn',
    /m3 /u,
  ],

  ['a key is added for reading', { own: { encryption: [secrets(A, B)] } }, 'warn', /differs from that of m2 \S+$/u],
  ['a key is first that all can read', { own: writesB, peers: [reading(A, B), reading(A, B)] }, 'warn'],
  [
    'a key is first that a peer cannot read',
    { own: writesB, peers: [reading(A, B), same] },
    'refuse',
    /writes secrets with the aesgcm key b .* m3 cannot read/u,
  ],
  ['an API server restarts with it', { own: writesB, isRunning: true }, 'wait'],
  [
    'that peer is off',
    { own: writesB, peers: [off, reading(A, B)], record: saved(same) },
    'wait',
    /If m2 has changed/u,
  ],
  [
    'it has returned with the key',
    { own: writesB, peers: [reading(B, A), reading(B, A)], record: saved(same) },
    'serve',
  ],
  [
    'it is stopping, and only its member responds',
    { own: writesB, peers: [{ store }, reading(A, B)], silent: [m2.address], record: saved(same) },
    'wait',
  ],
  [
    "this machine's other API server cannot read it",
    { own: { encryption: [secrets(B, A), secrets(A)] }, peers: [reading(A, B), reading(A, B)] },
    'wait',
    /its other API server cannot read/u,
  ],
  ['it publishes nothing', { own: writesB, peers: [{}, {}] }, 'warn', /not compared with that of m2/u],
  ['--force accepts the key', { own: writesB, isForced: true }, 'warn', /m2 cannot read/u],
  [
    'a key is dropped that a peer writes with',
    { own: { encryption: [secrets(B)] }, peers: [reading(A, B), reading(B, A)] },
    'refuse',
    /m2 writes secrets .* this machine cannot read/u,
  ],
  ['encryption is turned off', { own: { encryption: [[]] } }, 'refuse', /writes secrets unencrypted/u],
  ['a peer has caused the conflict', { peers: [reading(B, A), same] }, 'warn', /m2 writes secrets/u],
  ['a joining machine has no such excuse', { peers: [reading(B, A), same], record: { served: [] } }, 'refuse'],
  [
    "one of a peer's API servers cannot read it",
    { own: writesB, peers: [{ ...same, encryption: [secrets(A, B), secrets(A)] }, reading(A, B)] },
    'refuse',
  ],
];

await t.test("a machine's action follows from its configuration and its peers' answers", async (t) => {
  for (const [title, given, action, text] of cases) {
    const verdict = verdictOf(given);
    t.equal(verdict.action, action, `${title}: ${action}`);
    if (text !== undefined) t.match(verdict.findings[0]?.text, text);
  }
});

await t.test('the agreement record ignores advancing revisions, and round-trips through its file', async (t) => {
  const machines = { self, others: [m2] };
  const observed = (revision: number): Observation => ({
    answers: new Map([[m2.address, { ...same, store: { ...store, revision } }]]),
    silent: [],
    voters: addresses,
    ownStore: { ...store, revision },
    hasLeader: true,
  });
  const record = learn({ machines, record: former, observation: observed(10) }, 0);
  t.strictSame(learn({ machines, record, observation: observed(20) }, 0), record);
  const dataDir = t.testdir();
  await saveAgreement(dataDir, record);
  t.strictSame(await readAgreement(dataDir), record);
  writeFileSync(join(dataDir, 'agreement.json'), '{"peers":[{}]}');
  t.strictSame(await readAgreement(dataDir), {});
});

const optionsIn = (dataDir: string, more: Partial<SavedOptions>): SavedOptions => ({
  ...defaultOptions,
  dataDir,
  ...more,
});

await t.test('fingerprints depend on values and file contents, and on nothing that is per machine', slow, async (t) => {
  const dataDir = t.testdir({ 'a.csv': 'secret-token,u,1', 'copy.csv': 'secret-token,u,1\n', 'b.csv': 'other,u,1' });
  await ensureClusterPki(pkiOptions(describeCluster(optionsIn(dataDir, {}))));
  const of = async (file: string, tlsSans: string, ...more: readonly string[]) => {
    const extraConfig = [`apiserver.token-auth-file=${file}`, ...more];
    return (await fingerprintSettings(describeCluster(optionsIn(dataDir, { tlsSans, extraConfig })))) ?? [];
  };
  const base = await of('a.csv', 'x,y');
  const changed = async (...given: Parameters<typeof of>) =>
    (await of(...given))
      .filter((each) => !base.some(({ fingerprint }) => fingerprint === each.fingerprint))
      .map(({ name }) => name);
  t.notMatch(JSON.stringify(base), /secret-token/u);
  const perMachine = [
    'kubelet.max-pods=5',
    'apiserver.audit-log-path=-',
    'apiserver.advertise-address=192.0.2.1',
    'kv.log-level=debug',
  ];
  t.same(await changed('copy.csv', 'y,x', ...perMachine), []);
  t.same(await changed('b.csv', 'x', 'kv.quota-backend-bytes=1'), [
    '--tls-san',
    '--extra-config apiserver.token-auth-file',
    '--extra-config kv.quota-backend-bytes',
  ]);
  writeFileSync(join(dataDir, 'pki', 'sa.key'), 'another');
  t.same(await changed('a.csv', 'x,y'), ['pki/sa.key']);
});

await t.test('encryption configurations are compared by resource and by secret', async (t) => {
  const dataDir = t.testdir();
  const secretOf = (fill: number): string => Buffer.alloc(32, fill).toString('base64');
  const key = (fill: number) => ({ aesgcm: { keys: [{ name: 'k', secret: secretOf(fill) }] } });
  const keysOf = async (...resources: readonly object[]): Promise<EncryptionKeys | undefined> => {
    const config = { apiVersion: 'apiserver.config.k8s.io/v1', kind: 'EncryptionConfiguration', resources };
    writeFileSync(join(dataDir, 'e.json'), JSON.stringify(config));
    return await readEncryptionKeys(
      describeCluster(optionsIn(dataDir, { extraConfig: ['apiserver.encryption-provider-config=e.json'] })),
    );
  };
  const rule = (resource: string, ...providers: readonly object[]) => ({ resources: [resource], providers });
  const own = (await keysOf(rule('secrets', key(1), { identity: {} }))) ?? [];
  const conflictsWith = async (...rules: readonly object[]): Promise<string> =>
    compareEncryption([own], [(await keysOf(...rules)) ?? []], 'm2').conflicts.join('\n');
  t.notMatch(JSON.stringify(own), secretOf(1).slice(0, 8));
  t.equal(await conflictsWith(rule('secrets.', { identity: {} }, key(1))), '');
  t.equal(await conflictsWith(rule('*.*', { identity: {} }, key(1))), '');
  t.match(
    await conflictsWith(rule('secrets', { identity: {} }, key(2))),
    /^this machine writes secrets .* m2 cannot read$/u,
  );
  t.match(
    await conflictsWith(rule('*.', key(1), { identity: {} })),
    /^m2 writes \*\. with .* this machine cannot read$/u,
  );
  t.equal(await keysOf(rule('secrets')), undefined, 'an invalid file has no keys');
});
