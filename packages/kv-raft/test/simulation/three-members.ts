import { SeededRandom, SimulatedNetwork, VirtualClock } from '@naru/testkit';
import { Host } from './host.ts';
import { Oracle } from './oracle.ts';
import type { MemberNetwork } from './simulated-transport.ts';

interface ThreeMembersOptions {
  readonly seed: number;
  /** About how long each sync of a disk takes. */
  readonly syncMs: number;
  readonly diskBytes?: number;
}

/** Three running members on simulated disks and a fast network, without injected faults. */
export class ThreeMembers implements Disposable {
  readonly clock = new VirtualClock(undefined, { settleTurns: 1 });
  readonly hosts: readonly Host[];
  onFailure = (error: unknown): void => {
    throw error;
  };

  static async start(options: ThreeMembersOptions): Promise<ThreeMembers> {
    const members = new ThreeMembers(options);
    for (const host of members.hosts) host.start();
    while (members.hosts.some(({ running }) => running === undefined)) await members.clock.advance(10);
    return members;
  }

  private constructor({ seed, syncMs, diskBytes = Infinity }: ThreeMembersOptions) {
    const { clock } = this;
    const random = new SeededRandom(seed);
    const network: MemberNetwork = new SimulatedNetwork({ clock, random: random.fork() });
    network.faults.delayMs = [0, 2];
    const oracle = new Oracle({ now: () => clock.monotonic(), clockRateMax: 1 });
    const names = ['m1', 'm2', 'm3'];
    const shared = { clock, network, oracle, snapshotCount: 1000, batchBytesMax: 1 << 20, clockRate: 1 };
    this.hosts = names.map(
      (name) =>
        new Host({
          ...shared,
          name,
          random: random.fork(),
          initialCluster: () => ({ names, state: 'new' }),
          syncMs: [Math.floor(syncMs * 0.8), Math.ceil(syncMs * 1.2)],
          quotaBackendBytes: 1 << 30,
          diskBytes,
          onSend: () => undefined,
          onFailure: (_host, error) => this.onFailure(error),
        }),
    );
  }

  get leader(): Host | undefined {
    return this.hosts.find(({ running }) => running?.member.isLeader === true);
  }

  /** Lets time pass until `holds`, at most `limitMs`. @returns how long it took */
  async until(holds: () => boolean, limitMs = 600_000): Promise<number> {
    const startedMs = this.clock.monotonic();
    const passedMs = (): number => this.clock.monotonic() - startedMs;
    while (!holds() && passedMs() < limitMs) await this.clock.advance(10);
    return passedMs();
  }

  [Symbol.dispose](): void {
    for (const host of this.hosts) host.kill();
  }
}
