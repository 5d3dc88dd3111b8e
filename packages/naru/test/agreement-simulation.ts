// Joins, removals, restores, changed settings and power losses in random order, on a model of machines with the real decisions.
import assert from 'node:assert/strict';
import type { Test } from '@naru/testkit/tap';
import { StoreIdentity } from '@naru/etcd-client';
import { SeededRandom } from '@naru/testkit';
import {
  decide,
  learn,
  machinesToAsk,
  withServed,
  type AgreementRecord,
  type ListMark,
  type MachineReport,
  type Verdict,
} from '../src/spec/agreement.ts';
import type { ListedMachine, MachineList } from '../src/spec/machines.ts';

const STEPS = 120;
const API = 'apiserver-1';
/** The steps of two key rotations, of which only neighbors can read each other's writes. */
const KEY_LISTS = ['a', 'ab', 'ba', 'b', 'bc', 'cb'].map((names) => Array.from(names, (name) => `aesgcm:${name}:0`));

interface Store {
  readonly id: bigint;
  readonly revision: number;
  list: ListMark | undefined;
  voters: readonly string[];
}

interface Disk {
  readonly store: Store;
  machines: MachineList | undefined;
  record: AgreementRecord;
  setting: string;
  keys: readonly string[];
  /** The stores that this machine's API servers have used, in order. */
  readonly used: bigint[];
}

interface Host {
  readonly address: string;
  disk?: Disk | undefined;
  /** Undefined while the supervisor does not run. */
  run?:
    | { verdict?: Verdict; isMemberUp: boolean; api?: { identity: StoreIdentity; keys: readonly string[] } | undefined }
    | undefined;
}

const machineAt = (address: string): ListedMachine => ({
  name: address,
  address,
  server: '',
  members: [{ name: 'kv-1', port: 0 }],
});
const markOf = ({ id, revision }: Store) => ({ id: id.toString(16), revision });
const encryptionOf = (keys: readonly string[]) => [{ resource: 'secrets.', keys }];
const listFor = (self: string, { addresses }: ListMark): MachineList => ({
  self: machineAt(self),
  others: addresses.filter((each) => each !== self).map(machineAt),
});

class World {
  readonly hosts: readonly Host[] = ['m1', 'm2', 'm3', 'm4'].map((address) => ({ address }));
  readonly #random: SeededRandom;
  readonly #seen: Set<string>;
  #clock = 1;

  /** @param seen receives the situations that have occurred */
  constructor(random: SeededRandom, seen: Set<string>) {
    this.#random = random;
    this.#seen = seen;
    const [first] = this.hosts;
    if (first !== undefined) this.restore(first, { setting: '', keys: ['aesgcm:a:0'] });
  }

  #at(address: string): Host | undefined {
    return this.hosts.find((each) => each.address === address);
  }

  /** The store of the member at an address, if it responds. */
  #memberAt(address: string): Store | undefined {
    const { run, disk } = this.#at(address) ?? {};
    return run?.isMemberUp === true && disk?.store.voters.includes(address) === true ? disk.store : undefined;
  }

  #hasQuorum(store: Store): boolean {
    return 2 * store.voters.filter((each) => this.#memberAt(each) === store).length > store.voters.length;
  }

  #endpointsOf({ address, disk }: Host): readonly string[] {
    return [address, ...(disk?.machines?.others.map((each) => each.address) ?? [])];
  }

  #reportOf({ disk, run }: Host): MachineReport {
    assert.ok(disk);
    const { store, list } = disk.record;
    const settings = [{ name: 'setting', fingerprint: disk.setting }];
    return { store, list: disk.machines && list, settings, encryption: [encryptionOf(run?.api?.keys ?? disk.keys)] };
  }

  /** One round of a supervisor, or the check before a start. */
  check(host: Host, isStarting = false): void {
    const { disk, address } = host;
    if (disk === undefined || (host.run === undefined && !isStarting)) return;
    const { machines } = disk;
    const peers = machinesToAsk(disk).flatMap((each) => this.#at(each.address) ?? []);
    const stores = this.#endpointsOf(host).flatMap((each) => this.#memberAt(each) ?? []);
    const ownStore = this.#memberAt(address);
    const observation = {
      answers: new Map(peers.filter(({ run }) => run).map((each) => [each.address, this.#reportOf(each)])),
      silent: peers.filter(({ run }) => !run).map((each) => each.address),
      ownStore: ownStore && markOf(ownStore),
      hasLeader: stores.some((each) => this.#hasQuorum(each)),
      voters: stores.at(-1)?.voters,
    };
    disk.record = learn({ machines, record: disk.record, observation }, 0);
    const verdict = decide({ machines, record: disk.record, observation, own: this.#reportOf(host), isStarting });
    for (const { action, text } of verdict.findings)
      this.#seen.add(
        `${action} ${/superseded|another store|removed|encryption|differs|responds|joining/u.exec(text)?.[0]}`,
      );
    host.run = verdict.action === 'refuse' ? undefined : { isMemberUp: true, ...host.run, verdict };
    if (host.run === undefined || host.run.api !== undefined || verdict.action === 'wait' || isStarting) return;

    const [key = ''] = disk.keys;
    if (disk.record.served?.[0]?.keys[0]?.keys[0] !== key)
      for (const peer of peers.filter((each) => each.disk?.store === disk.store))
        assert.ok(
          peer.run?.api?.keys.includes(key) ?? true,
          `${address} writes with a key that ${peer.address} cannot read`,
        );
    disk.record = withServed(disk.record, { name: API, keys: encryptionOf(disk.keys) }, [API]);
    const id = machines && disk.record.store?.id;
    host.run.api = { identity: new StoreIdentity(id === undefined ? undefined : BigInt(`0x${id}`)), keys: disk.keys };
  }

  /** A request to a machine's API server, which may be using any of its endpoints. @returns the store that answered */
  request(host: Host): Store | undefined {
    const { disk, run, address } = host;
    if (disk === undefined || run?.api === undefined) return undefined;
    const { identity } = run.api;
    const endpoints = this.#endpointsOf(host);
    for (const endpoint of [this.#random.pick(endpoints), ...endpoints]) {
      const store = this.#memberAt(endpoint);
      if (store === undefined || !this.#hasQuorum(store)) continue;
      if (!identity.accepts(endpoint, store.id)) {
        this.#seen.add('an endpoint of another store');
        identity.reconsider(new Map(endpoints.map((each) => [each, this.#memberAt(each)?.id])), address);
      }
      if (!identity.accepts(endpoint, store.id)) continue;
      if (disk.used.at(-1) !== store.id) disk.used.push(store.id);
      assert.ok(disk.used.length === 1, `the API server of ${address} has used the stores ${disk.used.join()}`);
      if (disk.machines !== undefined && store.list !== undefined) {
        disk.machines = listFor(address, store.list);
        disk.record = { ...disk.record, list: store.list };
      }
      return store;
    }
    return undefined;
  }

  /** Also forced while other machines serve. */
  restore(host: Host, { setting, keys }: Pick<Disk, 'setting' | 'keys'>): void {
    const store = { id: BigInt(++this.#clock), revision: this.#clock, list: undefined, voters: [host.address] };
    const former = { untilMs: 1, machines: host.disk === undefined ? [] : machinesToAsk(host.disk) };
    host.disk = { store, machines: undefined, record: { store: markOf(store), former }, setting, keys, used: [] };
    host.run = undefined;
    this.check(host, true);
  }

  /** Resets `host`, and joins it to the control plane of `via`. */
  join(host: Host, via: Host): void {
    const store = host === via ? undefined : this.request(via);
    if (store === undefined || via.disk === undefined || store.list?.addresses.includes(via.address) === false) return;
    const addresses = [...new Set([...(store.list?.addresses ?? [via.address]), host.address])];
    const list = (store.list = { version: ++this.#clock, addresses });
    via.disk.machines ??= listFor(via.address, list);
    this.request(via);
    store.voters = addresses;
    const { setting, keys } = via.disk;
    host.disk = { store, machines: listFor(host.address, list), record: { list, served: [] }, setting, keys, used: [] };
    host.run = undefined;
    this.check(host, true);
  }

  remove(host: Host, via: Host): void {
    const store = host === via ? undefined : this.request(via);
    if (store?.list?.addresses.includes(via.address) !== true) return;
    store.voters = store.list.addresses.filter((each) => each !== host.address);
    store.list = { version: ++this.#clock, addresses: store.voters };
  }

  step(): void {
    const random = this.#random;
    const [host, via] = [random.pick(this.hosts), random.pick(this.hosts)];
    const { disk, run } = host;
    const restartWith = (change: Partial<Disk>): void => {
      Object.assign(disk ?? {}, change);
      if (run !== undefined && random.chance(0.5)) run.api = undefined;
      else host.run = undefined;
    };
    const start = (): void => this.check(host, run === undefined);
    const join = (): void => this.join(host, via);
    random.pick([
      ...Array.from({ length: 8 }, () => start),
      ...Array.from({ length: 4 }, () => join),
      () => this.remove(host, via),
      () => disk && random.chance(0.5) && this.restore(host, disk),
      () => restartWith({ setting: random.pick(['', 'x']) }),
      () => restartWith({ keys: random.pick(KEY_LISTS) }),
      () => (host.run = undefined),
      () => run && (run.isMemberUp = !run.isMemberUp),
    ])();
    // Supervisors notice a change only after a while, and requests continue meanwhile.
    for (const each of this.hosts) {
      if (random.chance(0.5)) this.check(each);
      this.request(each);
    }
  }

  /** Lets every supervisor catch up, and then checks what each would report. */
  verify(): void {
    for (let round = 0; round < 4; round++)
      for (const each of this.hosts) {
        this.check(each);
        this.request(each);
      }
    for (const { address, disk, run } of this.hosts) {
      if (disk === undefined || run === undefined) continue;
      const isHealthy = run.verdict?.findings.some(({ isDisagreement }) => isDisagreement) !== true;
      for (const peer of machinesToAsk(disk).flatMap((each) => this.#at(each.address) ?? [])) {
        const theirs = peer.run && peer.disk;
        if (theirs === undefined) continue;
        const isListed = disk.machines?.others.some((each) => each.address === peer.address) === true;
        const keysOf = (host: Host): string => JSON.stringify(this.#reportOf(host).encryption);
        const hasOtherSettings = theirs.setting !== disk.setting || keysOf(peer) !== keysOf({ address, disk, run });
        if (theirs.store !== disk.store || (isListed && hasOtherSettings))
          assert.ok(!isHealthy, `${address} is healthy, but disagrees with ${peer.address}`);
        if (isListed) assert.ok(theirs.store.revision <= disk.store.revision, `${address} runs a superseded store`);
      }
      if (this.request({ address, disk, run })?.list?.addresses.includes(address) === false)
        assert.fail(`${address} serves after its removal`);
    }
  }
}

/** Runs seeds 1 to `seeds`, and asserts that they reach every kind of finding. */
export function checkAgreement(t: Test, seeds: number): void {
  const seen = new Set<string>();
  for (let seed = 1; seed <= seeds; seed++) {
    const random = new SeededRandom(seed);
    const world = new World(random, seen);
    try {
      for (let step = 0; step < STEPS; step++) {
        world.step();
        if (random.chance(0.3)) world.verify();
      }
    } catch (error) {
      t.fail(`seed ${seed}: ${(error as Error).message}`);
    }
  }
  const expected = [
    'an endpoint of another store',
    'refuse encryption',
    'refuse removed',
    'refuse superseded',
    'wait encryption',
    'wait responds',
    'warn another store',
    'warn differs',
    'warn encryption',
  ];
  t.same(
    expected.filter((each) => !seen.has(each)),
    [],
    'the seeds reach every kind of finding',
  );
}
