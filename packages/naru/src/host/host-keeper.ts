/** Keeps the host's state as the nodes need it: a firewall reload, a network manager or `sysctl --system` can undo it at any time. */
import { messageOf } from '@naru/component';

/** Each function reads one part of the host's state, and writes only what is missing. It resolves with whether it has written. */
export type HostParts = Readonly<Record<string, () => Promise<boolean>>>;

export interface HostState {
  /** By a name such as "firewall rules", in the order in which they depend on each other. */
  readonly parts: HostParts;
  /** Describes the faults that naru cannot repair. It runs only on request. */
  readonly diagnose: () => Promise<readonly string[]>;
}

const PERIOD_MS = 20_000;

/** The first pass, which a start depends on. @throws the error of the first part that fails */
export async function setUpHost(parts: HostParts): Promise<void> {
  for (const restore of Object.values(parts)) await restore();
}

/** Restores the parts periodically, until it is disposed. */
export class HostKeeper implements AsyncDisposable {
  readonly #state: HostState;
  readonly #print: (line: string) => void;
  readonly #timer: NodeJS.Timeout;
  #pass: Promise<void> | undefined;
  #failures: readonly string[] = [];
  #isDisposed = false;

  constructor(state: HostState, print: (line: string) => void) {
    this.#state = state;
    this.#print = print;
    this.#timer = setInterval(() => void this.#sync(), PERIOD_MS).unref();
  }

  /** Restores what it can at once, and describes the rest. */
  async faults(): Promise<readonly string[]> {
    await this.#sync();
    return this.#isDisposed ? [] : [...this.#failures, ...(await this.#state.diagnose())];
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isDisposed = true;
    clearInterval(this.#timer);
    await this.#pass;
  }

  async #sync(): Promise<void> {
    if (!this.#isDisposed) await (this.#pass ??= this.#restore().finally(() => (this.#pass = undefined)));
  }

  /** A part that fails does not hold up the others. */
  async #restore(): Promise<void> {
    const failures: string[] = [];
    for (const [name, restore] of Object.entries(this.#state.parts)) {
      try {
        if (await restore()) this.#print(`restored the cluster's ${name} on this host`);
      } catch (error) {
        failures.push(`cannot restore the cluster's ${name} on this host: ${messageOf(error)}`);
      }
    }
    for (const text of failures) if (!this.#failures.includes(text)) this.#print(text);
    this.#failures = failures;
  }
}
