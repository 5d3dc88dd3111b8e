import { silentLogger } from '@naru/component';
import { VirtualClock } from '@naru/testkit';
import t from '@naru/testkit/tap';
import type { ConsensusStatus } from '../../src/consensus.ts';
import { flags } from '../../src/flags.ts';
import { differingMembers, HASHING_SHARE_MAX, type MemberHash } from '../../src/server/corruption-checker.ts';
import { Replica, Services } from '../../src/server/services.ts';
import { hashForPeer, type ComparableHash } from '../../src/state-machine/key-space-hash.ts';
import type { CommandResult } from '../../src/state-machine/state-machine.ts';
import { FaultyConsensus } from './faulty-consensus.ts';

const INTERVAL_MS = flags['experimental-corrupt-check-time'].default;

/** Member 1, which leads members 2 and 3. */
class Leader extends FaultyConsensus<CommandResult> {
  readonly removed = new Set<bigint>();

  override status(): ConsensusStatus {
    const ids = [1n, 2n, 3n].filter((id) => !this.removed.has(id));
    const members = ids.map((id) => ({ id, name: `m${id}`, peerUrls: [], clientUrls: [], isLearner: false }));
    return { ...super.status(), memberId: 1n, members };
  }

  wasRemoved(id: bigint): boolean {
    return this.removed.has(id);
  }
}

class Fixture implements Disposable {
  readonly clock = new VirtualClock();
  readonly replica = new Replica(this.clock);
  readonly consensus = new Leader(this.replica.machine);
  /** How a peer's answer differs from the leader's hash. */
  readonly peers = new Map<bigint, Partial<ComparableHash> | 'down'>();
  questions = 0;
  readonly #services = new Services(this.replica, this.consensus, {
    electionTimeoutMs: 1000,
    quotaBackendBytes: 1 << 20,
    requestBytesMax: 1 << 20,
    txnOpsMax: 128,
    clock: this.clock,
    logger: silentLogger(),
    corruptionCheck: {
      initial: false,
      compactHashCheckMs: undefined,
      intervalMs: INTERVAL_MS,
      peerHash: async ({ id }, revision) => {
        this.questions++;
        const difference = this.peers.get(id);
        if (difference === 'down') throw new Error('unreachable');
        return { ...(await hashForPeer(this.replica.machine.store, revision)), ...difference };
      },
    },
  });

  /** Lets the next periodic check run. @returns the members with an alarm */
  async alarmsAfterCheck(): Promise<readonly bigint[]> {
    await this.clock.advance(INTERVAL_MS + 1000);
    return this.replica.machine.alarms.map(({ memberId }) => memberId);
  }

  [Symbol.dispose](): void {
    this.#services[Symbol.dispose]();
  }
}

await t.test('by default a hash mismatch raises the CORRUPT alarm, and removing the member disarms it', async (t) => {
  using fixture = new Fixture();
  t.same(await fixture.alarmsAfterCheck(), []);
  for (const other of [{ revision: 9 }, { compactRevision: 9 }, { hashVersion: 2 }]) {
    fixture.peers.set(3n, { hash: 1, ...other });
    t.same(await fixture.alarmsAfterCheck(), [], `not comparable: ${Object.keys(other).join()}`);
  }
  fixture.peers.set(3n, { hash: 1 });
  t.same(await fixture.alarmsAfterCheck(), [3n]);
  fixture.consensus.removed.add(3n);
  await fixture.clock.advance(1000);
  t.same(fixture.replica.machine.alarms, []);
});

await t.test('an alarm that names no member stays until all voters were compared', async (t) => {
  using fixture = new Fixture();
  fixture.peers.set(2n, 'down').set(3n, { hash: 1 });
  t.same(await fixture.alarmsAfterCheck(), [0n]);
  fixture.peers.set(3n, 'down').delete(2n);
  t.same(await fixture.alarmsAfterCheck(), [0n]);
  fixture.peers.set(3n, { hash: 1 });
  t.same(await fixture.alarmsAfterCheck(), [3n]);
});

await t.test('a store that takes long to hash is checked less often', async (t) => {
  using fixture = new Fixture();
  const { clock, replica } = fixture;
  const monotonic = clock.monotonic.bind(clock);
  const pin = replica.machine.store.pin.bind(replica.machine.store);
  // The first hash takes the share of three intervals.
  let spentMs = 0;
  clock.monotonic = () => monotonic() + spentMs;
  replica.machine.store.pin = () => {
    spentMs = 3 * INTERVAL_MS * HASHING_SHARE_MAX;
    return pin();
  };
  const questions: number[] = [];
  for (let i = 0; i < 4; i++) {
    await fixture.alarmsAfterCheck();
    questions.push(fixture.questions);
  }
  t.same(questions, [2, 2, 2, 4]);
});

await t.test('the majority identifies the members that differ', (t) => {
  const hash = (id: number, value: number, compactRevision = 5): MemberHash => ({
    id: BigInt(id),
    hash: value,
    hashVersion: 1,
    revision: 9,
    compactRevision,
  });
  t.same(differingMembers([], 3), []);
  t.same(differingMembers([hash(1, 7), hash(2, 7), hash(3, 7)], 3), []);
  t.same(differingMembers([hash(1, 7), hash(2, 8), hash(3, 7)], 3), [2n]);
  t.same(differingMembers([hash(1, 8), hash(2, 7), hash(3, 7)], 3), [1n]);
  t.same(differingMembers([hash(1, 7), hash(2, 8)], 3), [0n], 'two of three that disagree are no majority');
  t.same(differingMembers([hash(1, 7), hash(2, 8)], 2), [0n]);
  t.same(
    differingMembers([hash(1, 7), hash(2, 8, 4), hash(3, 7)], 3),
    [],
    'different compaction revisions are not comparable',
  );
  t.same(differingMembers([hash(1, 7), hash(2, 8), hash(3, 9)], 3), [0n]);
  t.same(differingMembers([hash(1, 7), { ...hash(2, 8), revision: 10 }], 3), [], 'another revision');
  t.same(differingMembers([hash(1, 7), { ...hash(2, 8), hashVersion: 2 }], 3), [], 'another hash version');
  t.same(
    differingMembers([hash(1, 7), hash(2, 8), { ...hash(3, 8), isLearner: true }], 2),
    [0n],
    'learners do not vote',
  );
  t.end();
});
