import type { Clock } from '@naru/component';
import type { Discovery, PeerReport } from '../../src/peer/discovery.ts';
import { decodeReport, encodeReport } from '../../src/peer/report-codec.ts';
import type { MemberNetwork } from './simulated-transport.ts';

const ANSWER_TIMEOUT_MS = 700;

/** Peer discovery over the faulty simulated network. */
export class SimulatedDiscovery implements Discovery {
  readonly #name: string;
  readonly #network: MemberNetwork;
  readonly #clock: Clock;
  readonly #waiting = new Map<number, (report: PeerReport | undefined) => void>();
  #served: PeerReport | undefined;
  #questions: number;

  /** `life` is the process's incarnation, so that responses to an earlier one are ignored. */
  constructor(options: {
    readonly name: string;
    readonly life: number;
    readonly network: MemberNetwork;
    readonly clock: Clock;
  }) {
    this.#name = options.name;
    this.#network = options.network;
    this.#clock = options.clock;
    this.#questions = options.life * 1e6;
  }

  async fetchReport(peerUrls: readonly string[]): Promise<PeerReport | undefined> {
    this.#attach();
    const id = ++this.#questions;
    const to = (peerUrls[0] ?? '').replace('http://', '');
    if (!this.#network.send(this.#name, to, { type: 'question', id })) return undefined;
    const { promise, resolve } = Promise.withResolvers<PeerReport | undefined>();
    this.#waiting.set(id, resolve);
    const cancel = this.#clock.after(ANSWER_TIMEOUT_MS, () => resolve(undefined));
    const report = await promise;
    cancel();
    this.#waiting.delete(id);
    return report === undefined ? undefined : decodeReport(encodeReport(report));
  }

  received(id: number, report: PeerReport): void {
    this.#waiting.get(id)?.(report);
  }

  async serve(report: PeerReport): Promise<AsyncDisposable> {
    this.#attach();
    this.#served = report;
    return {
      [Symbol.asyncDispose]: async () => {
        this.#served = undefined;
      },
    };
  }

  /** The member's transport takes the name over when it starts. */
  #attach(): void {
    if (this.#network.isAttached(this.#name)) return;
    this.#network.attach(this.#name, (from, payload) => {
      this.#clock.after(0, () => {
        if (payload.type === 'report') this.received(payload.id, payload.report);
        if (payload.type === 'question' && this.#served !== undefined)
          this.#network.send(this.#name, from, { type: 'report', id: payload.id, report: this.#served });
      });
    });
  }
}
