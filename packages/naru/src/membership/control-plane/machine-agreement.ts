/** Runs the decision of `spec/agreement.ts` for one machine, and keeps its record and its report. */
import { addAbortListener } from 'node:events';
import { setTimeout as delay } from 'node:timers/promises';
import { pause } from '@naru/component/poll';
import type { EncryptionKeys } from '@naru/embedded/stored-data';
import { MustNotServeError } from '../../base/errors.ts';
import { HealthProbe } from '../../health/health-probe.ts';
import type { Prepare } from '../../host/processes/component-command.ts';
import type { ControlPlane } from '../../machine/machine.ts';
import {
  decide,
  forced,
  learn,
  machinesToAsk,
  withServed,
  type AgreementRecord,
  type AgreementStatus,
  type ListMark,
  type MachineReport,
  type Verdict,
} from '../../spec/agreement.ts';
import type { ClusterOptions } from '../../spec/options.ts';
import { toArgs, type ProcessSpec } from '../../spec/process-spec.ts';
import { readAgreement, saveAgreement } from '../../state/agreement-file.ts';
import { fingerprintSettings, readEncryptionKeys } from './fingerprints.ts';
import { observePeers, type PeerProbe } from './observe-peers.ts';

const POLL_MS = 2000;
/** While the machine waits. */
const BUSY_POLL_MS = 250;

const SERVE = { action: 'serve', findings: [], silent: [] } as const;

interface Start {
  /** The cluster with the options of its last start. */
  readonly before: ControlPlane;
  readonly isForced: boolean;
  /** A start at boot waits where a user's is refused, so that the machine's store member runs. */
  readonly isUnattended: boolean;
}

export class MachineAgreement {
  readonly #controlPlane: () => ControlPlane;
  readonly #probe: PeerProbe;
  #record: AgreementRecord;
  /** The record as the file has it. */
  #saved: string;
  #saving = Promise.resolve();
  #settings: MachineReport['settings'];
  /** The keys of the API servers that are about to start. They are published first, so that two machines cannot miss each other's. */
  readonly #starting = new Map<string, EncryptionKeys>();
  /** The keys of an adopted API server that the record does not list. */
  #assumed: EncryptionKeys = [];

  private constructor(controlPlane: () => ControlPlane, probe: PeerProbe, record: AgreementRecord) {
    this.#controlPlane = controlPlane;
    this.#probe = probe;
    this.#record = record;
    this.#saved = JSON.stringify(record);
  }

  static async open(controlPlane: () => ControlPlane, probe: PeerProbe): Promise<MachineAgreement> {
    const agreement = new MachineAgreement(controlPlane, probe, await readAgreement(controlPlane().options.dataDir));
    agreement.#assumed = (await readEncryptionKeys(controlPlane())) ?? [];
    return agreement;
  }

  get report(): MachineReport {
    const { store, list, served } = this.#record;
    const encryption = this.#apiservers.map(
      (name) => this.#starting.get(name) ?? served?.find((each) => each.name === name)?.keys ?? this.#assumed,
    );
    const isListed = this.#controlPlane().options.machines !== undefined;
    return { store, list: isListed ? list : undefined, settings: this.#settings, encryption };
  }

  get #apiservers(): readonly string[] {
    return this.#controlPlane().processes.flatMap(({ role, name }) => (role === 'apiserver' ? name : []));
  }

  /** Records the list of machines that this machine has read from its API server. */
  noteList(list: ListMark): void {
    this.#record = { ...this.#record, list };
  }

  /** Asks the peers, and decides. */
  async check({ isStarting = false } = {}): Promise<AgreementStatus> {
    const controlPlane = this.#controlPlane();
    const { machines } = controlPlane.options;
    const peers = machinesToAsk({ machines, record: this.#record });
    if (machines === undefined && peers.length === 0) return SERVE;
    this.#settings = await fingerprintSettings(controlPlane);
    const observation = await observePeers(controlPlane, peers, this.#probe);
    const record = learn({ machines, record: this.#record, observation }, Date.now());
    const verdict = decide({ machines, record, observation, own: this.report, isStarting });
    this.#record = record;
    await this.#save();
    return { ...verdict, silent: observation.silent };
  }

  /** The decision for a machine that is about to start. */
  async checkStart({ before, isForced, isUnattended }: Start): Promise<Verdict> {
    // A record may lack the served keys.
    const keys = this.#record.served === undefined ? await readEncryptionKeys(before) : undefined;
    if (keys !== undefined)
      this.#record = { ...this.#record, served: this.#apiservers.map((name) => ({ name, keys })) };
    if (isForced) this.#record = forced(this.#record);
    for (const name of this.#apiservers) await this.#announce(name);
    return await this.check({ isStarting: !isUnattended });
  }

  /** Holds back each start of an API server until the machine may serve, and keeps the server to the machine's store. */
  prepare({ name, args }: ProcessSpec): Prepare {
    return async ({ signal, onWait }) => {
      try {
        for (; ; await delay(BUSY_POLL_MS, undefined, { signal })) {
          await this.#announce(name);
          const obstacle = (await this.#checkUntil(signal))?.findings.find(({ action }) => action !== 'warn');
          signal.throwIfAborted();
          if (obstacle === undefined) break;
          onWait(`does not start: ${obstacle.text}`);
        }
        const keys = this.#starting.get(name);
        if (keys !== undefined) this.#record = withServed(this.#record, { name, keys }, this.#apiservers);
      } finally {
        this.#starting.delete(name);
      }
      const { options, etcd } = this.#controlPlane();
      const id = this.#record.store?.id;
      if (options.machines === undefined) return args;
      await this.#save();
      return etcd !== undefined || id === undefined ? args : [...args, ...toArgs({ 'etcd-cluster-id': id })];
    };
  }

  /** Repeats the decision until the signal aborts. */
  async follow(onVerdict: (verdict: AgreementStatus) => void, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const verdict = await this.#checkUntil(signal);
      if (verdict !== undefined) onVerdict(verdict);
      const pauseMs = verdict?.action === 'wait' ? BUSY_POLL_MS : POLL_MS;
      await pause(pauseMs, signal);
    }
    await this.#saving;
  }

  /** Undefined once the signal aborts: a stop must not wait for a peer's timeout. */
  async #checkUntil(signal: AbortSignal): Promise<AgreementStatus | undefined> {
    const stopped = Promise.withResolvers<undefined>();
    using _listener = addAbortListener(signal, () => stopped.resolve(undefined));
    return await Promise.race([this.check(), stopped.promise]);
  }

  async #announce(name: string): Promise<void> {
    const keys = await readEncryptionKeys(this.#controlPlane());
    if (keys !== undefined) this.#starting.set(name, keys);
  }

  /** A write that fails, as on a full disk, is repeated at the next check. */
  async #save(): Promise<void> {
    await (this.#saving = this.#saving.then(async () => {
      const record = this.#record;
      if (JSON.stringify(record) === this.#saved) return;
      await saveAgreement(this.#controlPlane().options.dataDir, record).then(
        () => (this.#saved = JSON.stringify(record)),
        () => undefined,
      );
    }));
  }
}

/**
 * The decision before `naru up` saves its options or starts anything.
 * @returns the warnings
 * @throws MustNotServeError
 */
export async function checkAgreement(controlPlane: ControlPlane, start: Start): Promise<readonly string[]> {
  if (!controlPlane.expectsJoinedNodes) return [];
  await using probe = await HealthProbe.open(controlPlane);
  const { findings } = await (await MachineAgreement.open(() => controlPlane, probe)).checkStart(start);
  const refusal = findings.find(({ action }) => action === 'refuse');
  if (refusal !== undefined) throw new MustNotServeError(refusal.text);
  return findings.filter(({ action }) => action === 'warn').map(({ text }) => text);
}

/** Why a stopped machine would refuse to start, as far as its record tells. */
export async function savedRefusal({ machines, dataDir }: ClusterOptions): Promise<string | undefined> {
  const observation = { answers: new Map(), silent: [], hasLeader: false };
  const { findings } = decide({
    machines,
    record: await readAgreement(dataDir),
    observation,
    own: {},
    isStarting: true,
  });
  return findings.find(({ action }) => action === 'refuse')?.text;
}
