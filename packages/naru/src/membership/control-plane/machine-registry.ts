import { configMaps, isStatusError, type ConfigMap } from '@naru/api';
import type { RestClient } from '@naru/client';
import type { ListMark } from '../../spec/agreement.ts';
import { decodeMachines, encodeMachines, MACHINES, type ListedMachine } from '../../spec/machines.ts';

const ATTEMPTS_MAX = 10;

/** Reads and changes the ConfigMap that lists the control plane's machines. */
export class MachineRegistry {
  readonly #client: RestClient;
  #version = 0;

  constructor(client: RestClient) {
    this.#client = client;
  }

  /** Undefined if the ConfigMap does not exist. */
  async read(): Promise<readonly ListedMachine[] | undefined> {
    const found = await this.#get();
    this.#version = Number(found?.metadata.resourceVersion ?? 0);
    return found && decodeMachines(found.data);
  }

  /** Identifies the list that `read` or `update` has just returned. */
  markOf(machines: readonly ListedMachine[]): ListMark {
    return { version: this.#version, addresses: machines.map(({ address }) => address) };
  }

  /** Applies `change` to the latest list, and again after a concurrent update. @returns the new list */
  async update(
    change: (machines: readonly ListedMachine[]) => readonly ListedMachine[],
  ): Promise<readonly ListedMachine[]> {
    const { namespace } = MACHINES;
    for (let attempt = 1; ; attempt++) {
      const found = await this.#get();
      const machines = change(decodeMachines(found?.data));
      const data = encodeMachines(machines);
      try {
        const { metadata } = await (found === undefined
          ? this.#client.create(
              configMaps,
              { apiVersion: 'v1', kind: 'ConfigMap', metadata: MACHINES, data },
              { namespace },
            )
          : this.#client.update(configMaps, { ...found, data }, { namespace }));
        this.#version = Number(metadata.resourceVersion);
        return machines;
      } catch (error) {
        const isRace = isStatusError(error) && ['Conflict', 'AlreadyExists'].includes(error.reason);
        if (!isRace || attempt === ATTEMPTS_MAX) throw error;
      }
    }
  }

  /** Does nothing if the ConfigMap does not exist. */
  async delete(): Promise<void> {
    if ((await this.#get()) !== undefined) await this.#client.delete(configMaps, MACHINES.name, MACHINES);
  }

  async #get(): Promise<(ConfigMap & { readonly metadata: { readonly name: string } }) | undefined> {
    return await this.#client.get(configMaps, MACHINES.name, MACHINES).catch((error: unknown) => {
      if (isStatusError(error) && error.reason === 'NotFound') return undefined;
      throw error;
    });
  }
}
