/**
 * Keeps a control-plane machine in step with the list of machines. It opens the local store members to the other machines,
 * retires those that are no longer needed, and tells the local processes where the other machines are.
 */
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import type { RestClient } from '@naru/client';
import { writeDurably } from '@naru/component';
import { pause } from '@naru/component/poll';
import { acceptsConnections } from '../../health/health-probe.ts';
import { reconfigure } from '../../machine/describe-machine.ts';
import type { ControlPlane } from '../../machine/machine.ts';
import type { ListMark } from '../../spec/agreement.ts';
import { files } from '../../spec/data-dir-layout.ts';
import type { ListedMachine, ListedMember, MachineList } from '../../spec/machines.ts';
import type { ProcessSpec } from '../../spec/process-spec.ts';
import { adminClient } from '../../state/admin-client.ts';
import { readMachineList, saveMachineList } from '../../state/machine-list-file.ts';
import { storeMembersOf } from '../../store/cluster-access.ts';
import { entryOf } from '../../store/replacement-plan.ts';
import type { StoreAdmin, StoreState } from '../../store/store-admin.ts';
import { StoreRecord } from '../../store/store-record.ts';
import { MachineRegistry } from './machine-registry.ts';
import { surplusMember, without, withReplacement } from './plan.ts';
import { removeFromStore } from './remove-members.ts';

const POLL_MS = 1000;
/** Failures are normal while the API starts or a leader is elected, so only lasting ones are reported. */
const REPORT_AFTER_MS = 30_000;

/** Controls the processes of the local store members. */
export interface MemberProcesses {
  readonly restart: (name: string) => Promise<unknown>;
  readonly remove: (name: string) => Promise<unknown>;
}

type Ports = MemberProcesses & { readonly admin: StoreAdmin; readonly registry: MachineRegistry };
type Listener = (controlPlane: ControlPlane) => Promise<void>;

/** Whether the store knows every local member by an address that other machines can reach. */
export const isExposed = ({ members }: ControlPlane, state: StoreState): boolean =>
  state.members !== undefined &&
  members.every((member) => entryOf(member, state.members)?.peerUrls.includes(member.peerUrl) !== false);

export class MachineFollower implements AsyncDisposable {
  readonly #print: (line: string) => void;
  readonly #listeners = new Set<Listener>();
  readonly #stop = new AbortController();
  #controlPlane: ControlPlane;
  #processes: MemberProcesses | undefined;
  #client: RestClient | undefined;
  #onList: ((list: ListMark) => void) | undefined;
  #isExposed = false;
  #isRemoved = false;
  #mayHaveStaleList = true;
  #listedMembers: readonly ListedMember[] = [];
  #loop: Promise<void> | undefined;

  constructor(controlPlane: ControlPlane, print: (line: string) => void) {
    this.#controlPlane = controlPlane;
    this.#print = print;
  }

  /** This machine, with the latest list of machines. */
  get controlPlane(): ControlPlane {
    return this.#controlPlane;
  }

  /** The latest specification of a process. */
  current(spec: ProcessSpec): ProcessSpec {
    return this.#controlPlane.processes.find(({ name }) => name === spec.name) ?? spec;
  }

  /** Calls `listener` with each change of it, before the processes learn of it, until the result is disposed. */
  subscribe(listener: Listener): Disposable {
    this.#listeners.add(listener);
    return { [Symbol.dispose]: () => void this.#listeners.delete(listener) };
  }

  /** Follows the list until `signal` aborts, and keeps the endpoints of `admin` current. `onList` receives each list that is read. */
  async start(admin: StoreAdmin, onList: (list: ListMark) => void, signal: AbortSignal): Promise<void> {
    this.#onList = onList;
    this.subscribe(async (controlPlane) => await Promise.resolve(admin.setEndpoints(storeMembersOf(controlPlane))));
    await this.#writeServers();
    this.#loop = this.#run(admin, AbortSignal.any([signal, this.#stop.signal]));
  }

  /** Whether the cluster's list, as last read, has this local member. */
  isListed(member: string): boolean {
    return this.#listedMembers.some(({ name }) => name === member);
  }

  /** Members are changed only after this call. */
  manage(processes: MemberProcesses): void {
    this.#processes = processes;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort();
    await this.#disconnect();
    await this.#loop;
    await this.#disconnect();
  }

  async #disconnect(): Promise<void> {
    const client = this.#client;
    this.#client = undefined;
    await client?.[Symbol.asyncDispose]();
  }

  async #run(admin: StoreAdmin, signal: AbortSignal): Promise<void> {
    let succeededAt = performance.now();
    while (!signal.aborted) {
      try {
        await this.#reconcile(admin);
        succeededAt = performance.now();
      } catch (error) {
        // The next client reads admin.kubeconfig again, whose certificate may have been renewed.
        await this.#disconnect();
        if (performance.now() - succeededAt > REPORT_AFTER_MS && !signal.aborted) {
          this.#print(`failed to follow the control plane's machines, retrying: ${(error as Error).message}`);
          succeededAt = Infinity;
        }
      }
      await pause(POLL_MS, signal);
    }
  }

  async #reconcile(admin: StoreAdmin): Promise<void> {
    const { options, server } = this.#controlPlane;
    // `naru token create --control-plane` writes the first list.
    const before = options.machines ?? (await readMachineList(options.dataDir));
    if (before === undefined) return await this.#deleteStaleList();
    await this.#adopt(before);
    this.#client ??= await adminClient(options.dataDir, server);
    const registry = new MachineRegistry(this.#client);
    const known = this.#isRemoved ? before.others : [before.self, ...before.others];
    // A list that was deleted or emptied removes no machine.
    const read = (await registry.read()) ?? [];
    const listed = read.length > 0 ? read : await registry.update((found) => (found.length > 0 ? found : known));
    const own = listed.find(({ address }) => address === before.self.address);
    const list = { self: before.self, others: listed.filter((each) => each !== own) };
    await this.#adopt(list);
    this.#onList?.(registry.markOf(listed));
    this.#isRemoved = own === undefined;
    this.#listedMembers = own?.members ?? [];
    if (this.#processes !== undefined) await this.#changeMembers(list, own, { admin, registry, ...this.#processes });
  }

  /** A restored store lists the machines of the cluster that was backed up, and nodes must not fail over to those. */
  async #deleteStaleList(): Promise<void> {
    if (!this.#mayHaveStaleList) return;
    this.#client ??= await adminClient(this.#controlPlane.options.dataDir, this.#controlPlane.server);
    await new MachineRegistry(this.#client).delete();
    this.#mayHaveStaleList = false;
    await this.#disconnect();
  }

  async #changeMembers(list: MachineList, own: ListedMachine | undefined, ports: Ports): Promise<void> {
    const { admin, registry } = ports;
    for (const member of own?.members ?? []) if (member.replace !== undefined) await this.#replace(member, registry);
    const unlisted = this.#controlPlane.members.find(({ name }) => !this.isListed(name));
    const mayShrink = list.self.members.length > 1 && list.others.length > 0;
    if (this.#isExposed && unlisted === undefined && !mayShrink) return;
    const state = await admin.state();
    if (state.members === undefined) return;
    if (unlisted !== undefined) {
      const entry = entryOf(unlisted, state.members);
      if (entry === undefined) await this.#retire(unlisted.name, list, ports);
      else if (own !== undefined) await removeFromStore(admin, state, entry);
    } else if (this.#isExposed) {
      const surplus = surplusMember(list, state);
      if (surplus !== undefined) await registry.update((machines) => without(machines, [surplus]));
    } else await this.#expose(state, ports);
  }

  /** Takes the next step of moving the local members from loopback to this machine's address, one member at a time. */
  async #expose(state: StoreState, { admin, restart }: Ports): Promise<void> {
    const { members } = this.#controlPlane;
    this.#isExposed = isExposed(this.#controlPlane, state);
    if (!members.every(({ name }) => state.statuses.some(({ member, hasLeader }) => member === name && hasLeader)))
      return;
    for (const member of members) {
      const entry = entryOf(member, state.members);
      if (entry === undefined || entry.peerUrls.includes(member.peerUrl)) continue;
      const { hostname: host, port } = new URL(member.peerUrl);
      if (await acceptsConnections({ host, port: Number(port) }))
        await admin.setPeerUrl(state, entry.id, member.peerUrl);
      else await restart(member.name);
      return;
    }
  }

  /** Passes a request from another machine on to the store keeper. */
  async #replace({ name, replace = '0' }: ListedMember, registry: MachineRegistry): Promise<void> {
    const record = new StoreRecord(this.#controlPlane);
    if ((await record.replacement(name)) === undefined)
      await record.requestReplacement(name, BigInt(`0x${replace}`) || undefined);
    await registry.update((machines) => withReplacement(machines, name, undefined));
  }

  async #retire(name: string, { self, others }: MachineList, { remove }: MemberProcesses): Promise<void> {
    await remove(name);
    await this.#adopt({ self: { ...self, members: self.members.filter((each) => each.name !== name) }, others });
    await new StoreRecord(this.#controlPlane).endReplacement(name);
    const directory = join(this.#controlPlane.options.dataDir, name);
    this.#print(`${name} is no longer a member of the store; ${directory} can be deleted`);
  }

  async #adopt(machines: MachineList): Promise<void> {
    const { options } = this.#controlPlane;
    if (isDeepStrictEqual(machines, options.machines)) return;
    const controlPlane = reconfigure(this.#controlPlane, { machines });
    await saveMachineList(options.dataDir, machines);
    for (const listener of this.#listeners) await listener(controlPlane);
    this.#controlPlane = controlPlane;
    await this.#writeServers();
  }

  async #writeServers(): Promise<void> {
    const { options, componentServer, storeEndpoints } = this.#controlPlane;
    if (options.machines === undefined) return;
    const write = async (file: string, urls: readonly string[]): Promise<void> =>
      await writeDurably(join(options.dataDir, file), urls.map((url) => `${url}\n`).join(''));
    await write(files.apiServers, [componentServer, ...options.machines.others.map(({ server }) => server)]);
    if (options.etcd === undefined) await write(files.storeServers, storeEndpoints);
  }
}
