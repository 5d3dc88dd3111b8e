/**
 * Whether a control-plane machine may serve, from its saved record and its peers' reports. Pure: `learn` updates the saved
 * record with one observation, and `decide` derives the verdict from both.
 */
import type { EncryptionKeys } from '@naru/embedded/stored-data';
import { compareEncryption } from './encryption-keys.ts';
import type { ListedMachine, MachineList } from './machines.ts';

export interface StoreMark {
  /** The cluster ID in hexadecimal, or `etcd` for an external etcd. */
  readonly id: string;
  /** Any revision of that store. A restore begins above all revisions of earlier stores, so the later store has the higher one. */
  readonly revision: number;
}

export interface ListMark {
  /** The resourceVersion of the ConfigMap that lists the machines. */
  readonly version: number;
  readonly addresses: readonly string[];
}

/** The report that a machine publishes. For a machine without a report, only `store` may be known. */
export interface MachineReport {
  readonly store?: StoreMark | undefined;
  readonly list?: ListMark | undefined;
  readonly settings?: readonly { readonly name: string; readonly fingerprint: string }[] | undefined;
  /** The keys of each API server that runs or is about to start. */
  readonly encryption?: readonly EncryptionKeys[] | undefined;
}

/** agreement.json. */
export interface AgreementRecord extends Pick<MachineReport, 'store' | 'list'> {
  /** The keys with which each API server last started. Empty on a joining machine; undefined if they are unknown. */
  readonly served?: readonly { readonly name: string; readonly keys: EncryptionKeys }[] | undefined;
  /** The last known `Observation.voters`. */
  readonly voters?: readonly string[] | undefined;
  /** The last report of each listed peer. */
  readonly peers?: readonly { readonly address: string; readonly report: MachineReport }[] | undefined;
  /** After a restore: the machines of the earlier store, and until when they are asked. */
  readonly former?: { readonly untilMs: number; readonly machines: readonly ListedMachine[] } | undefined;
}

export interface Observation {
  /** The report of each machine that responds, by address. */
  readonly answers: ReadonlyMap<string, MachineReport>;
  /** The addresses whose supervisor does not respond. Their answer, if any, is only the store that a member reports. */
  readonly silent: readonly string[];
  /** The store that a voter on this machine belongs to. */
  readonly ownStore?: StoreMark | undefined;
  /** Whether a member of the store has a leader. True for an external etcd. */
  readonly hasLeader: boolean;
  /** The addresses of the store's voters; undefined if no member responds, or with an external etcd. */
  readonly voters?: readonly string[] | undefined;
}

interface Situation {
  /** Undefined on a machine that has not opened its control plane, or has restored a backup since. */
  readonly machines: MachineList | undefined;
  readonly record: AgreementRecord;
  readonly observation: Observation;
  readonly own: Pick<MachineReport, 'settings' | 'encryption'>;
  /** True before a start that a user has asked for, and can correct. */
  readonly isStarting: boolean;
}

const actions = ['serve', 'warn', 'wait', 'refuse'] as const;

export interface AgreementFinding {
  /** `wait`: the store's members run, but no API server starts. `refuse`: the machine does not start, or stops. */
  readonly action: Exclude<(typeof actions)[number], 'serve'>;
  readonly text: string;
  /** False if a machine is merely absent. */
  readonly isDisagreement: boolean;
}

export interface Verdict {
  readonly action: (typeof actions)[number];
  /** The gravest first. */
  readonly findings: readonly AgreementFinding[];
}

/** A store's mark is kept while its ID stays, so that the record changes rarely. */
const latest = (before: StoreMark | undefined, now = before): StoreMark | undefined =>
  now?.id === before?.id ? before : now;

const savedReport = ({ peers }: AgreementRecord, address: string): MachineReport | undefined =>
  peers?.find((each) => each.address === address)?.report;

/** The machines to ask for their reports. */
export function machinesToAsk({ machines, record }: Pick<Situation, 'machines' | 'record'>): readonly ListedMachine[] {
  const listed = machines?.others ?? [];
  const isListed = ({ address }: ListedMachine): boolean => listed.some((each) => each.address === address);
  return [...listed, ...(record.former?.machines.filter((each) => !isListed(each)) ?? [])];
}

export function learn(
  {
    machines,
    record,
    observation: { answers, silent, ownStore, voters = record.voters },
  }: Omit<Situation, 'own' | 'isStarting'>,
  nowMs: number,
): AgreementRecord {
  const peers = (machines?.others ?? []).flatMap(({ address }) => {
    const [before, now] = [savedReport(record, address), answers.get(address)];
    const kept = silent.includes(address) ? before : undefined;
    const report = now === undefined ? before : { ...kept, ...now, store: latest(before?.store, now.store) };
    return report === undefined ? [] : [{ address, report }];
  });
  // A machine without a voter yet belongs to the store of a peer that lists it.
  const host = peers.find(({ report }) => report.list?.addresses.includes(machines?.self.address ?? ''));
  const former = nowMs < (record.former?.untilMs ?? 0) ? record.former : undefined;
  return { ...record, store: latest(record.store, ownStore) ?? host?.report.store, voters, peers, former };
}

const disagreement = (action: AgreementFinding['action'], text: string): AgreementFinding => ({
  action,
  text,
  isDisagreement: true,
});
const WITH_TOKEN = 'with the command that `naru token create --control-plane` prints';
const nameOf = ({ name, address }: ListedMachine): string => `${name} (${address})`;

const isOtherStore = ({ store: own }: AgreementRecord, report: MachineReport | undefined): boolean =>
  own !== undefined && report?.store !== undefined && report.store.id !== own.id;

/** Only a listed machine can supersede this one's store. A backup that is restored elsewhere, as a drill, stops nothing. */
function compareStores(peer: ListedMachine, { machines, record, observation }: Situation): readonly AgreementFinding[] {
  const listed = machines?.others.includes(peer) === true ? savedReport(record, peer.address) : undefined;
  if (isOtherStore(record, listed) && (listed?.store?.revision ?? 0) > (record.store?.revision ?? 0))
    return [
      disagreement(
        'refuse',
        `a backup was restored on ${nameOf(peer)}, so this machine's store is superseded. Its data is unchanged, and ` +
          `\`naru backup FILE\` saves it. Join this machine again ${WITH_TOKEN}. ` +
          `To return to this store instead, stop ${peer.name} and run \`naru up --force\``,
      ),
    ];
  if (!isOtherStore(record, observation.answers.get(peer.address))) return [];
  const remedy = `If this store replaces that one, stop that machine, or join it again ${WITH_TOKEN}`;
  return [
    disagreement('warn', `${nameOf(peer)} serves another store, and its writes do not reach this one. ${remedy}`),
  ];
}

/** The newest list decides. A voter has to leave the store before it stops, or the store could lose its quorum. */
function findRemoval({ self, others }: MachineList, { record }: Situation): readonly AgreementFinding[] {
  const reports = others.map(({ address }) => savedReport(record, address));
  const [newest] = [record, ...reports.filter((each) => !isOtherStore(record, each))]
    .flatMap((each) => each?.list ?? [])
    .toSorted((a, b) => b.version - a.version);
  const hasRetired = self.members.length === 0 && others.some(({ members }) => members.length > 0);
  if (!hasRetired && newest?.addresses.includes(self.address) !== false) return [];
  if (record.voters?.includes(self.address) !== true)
    return [
      disagreement('refuse', `this machine has been removed from the control plane; it can join again ${WITH_TOKEN}`),
    ];
  const command = `naru member remove ${self.members.map(({ name }) => name).join(' ')} --data-dir DIR`;
  const text = `this machine is being removed from the control plane; if that stalls, run \`${command}\` on another one`;
  return [disagreement('wait', text)];
}

const SAFE_ORDER =
  'Every API server must read a key before any writes with it; see "Rotate an encryption key" in docs/guides/security.md';

const causedConflict = (action: AgreementFinding['action'], conflict: string): AgreementFinding =>
  disagreement(
    action,
    `with the new encryption configuration, ${conflict}. ${SAFE_ORDER}. \`naru up --force\` skips this check`,
  );

/** The keys of this machine's API servers: as they are or will be, and as they last started. */
function ownKeys({ record, own: { encryption: now = [] } }: Situation) {
  return { now, before: record.served?.map(({ keys }) => keys) ?? now };
}

/** A conflict that the machine has already served with is no reason to stop it. Only the machine that causes one is held back. */
function compareKeys(peer: ListedMachine, situation: Situation): readonly AgreementFinding[] {
  const { record, observation, isStarting } = situation;
  const { now, before } = ownKeys(situation);
  const theirs = savedReport(record, peer.address)?.encryption;
  const isUp = !observation.silent.includes(peer.address);
  if (theirs === undefined) {
    const isChanged = before.length > 0 && compareEncryption(now, before, '').differs;
    const text = `the new encryption configuration is not compared with that of ${nameOf(peer)}, which has reported none`;
    return isChanged ? [{ action: 'warn', text, isDisagreement: false }] : [];
  }
  const { conflicts, differs } = compareEncryption(now, theirs, peer.name);
  const known = compareEncryption(before, theirs, peer.name).conflicts;
  const added = conflicts.find((each) => !known.includes(each));
  if (added !== undefined && isUp) return [causedConflict(isStarting ? 'refuse' : 'wait', added)];
  if (added !== undefined)
    return [causedConflict('wait', `${added}. If ${peer.name} has changed since it last responded, start it`)];
  if (!isUp || !differs) return [];
  const [conflict] = conflicts;
  const text = `the encryption configuration differs from that of ${nameOf(peer)}`;
  return [disagreement('warn', conflict === undefined ? text : `${text}: ${conflict}. ${SAFE_ORDER}`)];
}

/** A machine's API servers restart one at a time too. */
function compareOwnKeys(situation: Situation): readonly AgreementFinding[] {
  const { now, before } = ownKeys(situation);
  const conflictsAmong = (all: typeof now): readonly string[] =>
    compareEncryption(all, all, 'its other API server').conflicts;
  const added = conflictsAmong(now).find((each) => !conflictsAmong(before).includes(each));
  return added === undefined ? [] : [causedConflict('wait', added)];
}

function compareSettings(
  peer: ListedMachine,
  { observation, own: { settings: own = [] } }: Situation,
): readonly AgreementFinding[] {
  const theirs = observation.answers.get(peer.address)?.settings ?? own;
  const valueIn = (all: typeof own, name: string): string | undefined =>
    all.find((each) => each.name === name)?.fingerprint;
  const names = [...new Set([...own, ...theirs].map(({ name }) => name))].filter(
    (name) => valueIn(own, name) !== valueIn(theirs, name),
  );
  const text = `${nameOf(peer)} differs in ${names.toSorted().join(', ')}; every control-plane machine needs the same`;
  return names.length === 0 ? [] : [disagreement('warn', text)];
}

function findAbsence({ others }: MachineList, { observation }: Situation): readonly AgreementFinding[] {
  const { answers, hasLeader, voters } = observation;
  const absent = others.filter(({ address }) => !answers.has(address));
  // Without a quorum, an API server has nothing to serve, and the first peer to return may know that it must not.
  if (absent.length > 0 && absent.length === others.length && !hasLeader)
    return [{ action: 'wait', text: 'no other control-plane machine responds', isDisagreement: false }];
  return absent
    .filter(({ address }) => voters?.includes(address) === false)
    .map((peer) => ({
      action: 'warn',
      text: `${nameOf(peer)} has not finished joining. Repeat \`naru join\` there, or run \`naru member remove ${peer.name}\``,
      isDisagreement: false,
    }));
}

/** `situation.record` must have learned from the observation. */
export function decide(situation: Situation): Verdict {
  const { machines, record } = situation;
  const peers = machines?.others.filter(({ address }) => !isOtherStore(record, savedReport(record, address))) ?? [];
  const findings = [
    ...machinesToAsk(situation).flatMap((peer) => compareStores(peer, situation)),
    ...(machines === undefined ? [] : findRemoval(machines, situation)),
    ...peers.flatMap((peer) => [...compareKeys(peer, situation), ...compareSettings(peer, situation)]),
    ...(peers.length === 0 ? [] : compareOwnKeys(situation)),
    ...(machines === undefined ? [] : findAbsence(machines, situation)),
  ].toSorted((a, b) => actions.indexOf(b.action) - actions.indexOf(a.action));
  return { action: findings[0]?.action ?? 'serve', findings };
}

/** The record after an API server has been allowed to start with these keys. `names` are those of all the machine's API servers. */
export function withServed(
  record: AgreementRecord,
  started: { readonly name: string; readonly keys: EncryptionKeys },
  names: readonly string[],
): AgreementRecord {
  const served = names.map((name) => {
    const before = name === started.name ? undefined : record.served?.find((each) => each.name === name);
    return before ?? { name, keys: started.keys };
  });
  return { ...record, served };
}

/** `naru up --force` discards the state that the machine has learned from its peers, and accepts its encryption configuration. */
export const forced = ({ store, former }: AgreementRecord): AgreementRecord => ({ store, former });

export interface AgreementStatus extends Verdict {
  /** The addresses of the machines whose supervisor does not respond. */
  readonly silent: readonly string[];
}
