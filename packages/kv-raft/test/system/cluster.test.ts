import t, { containing } from '@naru/testkit/tap';
import { isEtcdError, type KeyValue } from '@naru/etcd';
import { EtcdClient } from '@naru/etcd-client';
import { componentMain, eventually, runProgram, StoreCluster } from '@naru/testkit';

const bytes = (text: string): Buffer => Buffer.from(text);
const WRITERS = 3;

/** Creates keys one at a time until it is stopped, and records which were acknowledged. */
class Writer {
  readonly acknowledged: string[] = [];
  readonly unknown: string[] = [];
  #stop = false;
  readonly #done: Promise<void>;

  constructor(name: string, urls: readonly string[]) {
    this.#done = this.#run(name, urls);
  }

  async stop(): Promise<void> {
    this.#stop = true;
    await this.#done;
  }

  async #run(name: string, urls: readonly string[]): Promise<void> {
    await using client = new EtcdClient({ endpoints: urls });
    for (let i = 0; !this.#stop; i++) {
      const key = `w/${name}/${String(i).padStart(5, '0')}`;
      try {
        const { succeeded } = await client.txn({
          compare: [{ key: bytes(key), target: 'MOD', result: 'EQUAL', modRevision: 0 }],
          success: [{ requestPut: { key: bytes(key), value: bytes(name) } }],
          failure: [{ requestRange: { key: bytes(key) } }],
        });
        if (!succeeded) throw new Error(`${key} was there before it was created`);
        this.acknowledged.push(key);
      } catch (error) {
        if (isEtcdError(error, 'unknownFate')) this.unknown.push(key);
        else if (!isEtcdError(error, 'unavailable') && !isEtcdError(error, 'noLeader')) throw error;
      }
    }
  }
}

/** Watches all keys, and resumes at another member whenever its stream is lost. */
class Follower {
  readonly events: KeyValue[] = [];
  resumed = 0;
  readonly #client: EtcdClient;
  #next = 2;
  readonly #stop = new AbortController();
  readonly #done: Promise<void>;

  constructor(urls: readonly string[], first: number) {
    this.#client = new EtcdClient({ endpoints: urls, random: () => first / urls.length });
    this.#done = this.#run();
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    await this.#done;
    await this.#client[Symbol.asyncDispose]();
  }

  async #run(): Promise<void> {
    const { signal } = this.#stop;
    while (!signal.aborted)
      try {
        const request = { key: bytes('w/'), rangeEnd: bytes('w0'), startRevision: this.#next };
        for await (const response of this.#client.watch(request, { signal })) {
          this.events.push(...response.events.map((each) => each.kv));
          const last = response.events.at(-1)?.kv.modRevision;
          if (last !== undefined) this.#next = last + 1;
        }
      } catch (error) {
        if (!isEtcdError(error, 'unavailable') && !isEtcdError(error, 'noLeader')) throw error;
        this.resumed++;
      }
  }
}

await using cluster = await StoreCluster.start({ flags: ['--snapshot-count=200'] });

await t.test('no acknowledged write is lost and no event missed when leaders are killed', async (t) => {
  const writers = Array.from({ length: WRITERS }, (_, i) => new Writer(`${i}`, cluster.urls));
  // One starts at each member, so that every kill breaks a watch.
  const followers = cluster.urls.map((_url, i) => new Follower(cluster.urls, i));
  const acknowledged = (): number => writers.reduce((sum, each) => sum + each.acknowledged.length, 0);
  const more = async (): Promise<void> => {
    const before = acknowledged();
    await eventually(() => acknowledged() > before + 60);
  };
  await more();
  for (let kills = 0; kills < 2; kills++) {
    const victim = await cluster.leader();
    await cluster.stopMember(victim, 'SIGKILL');
    await more();
    for (const { name, clientUrl } of cluster.members.filter((each) => each !== victim)) {
      const metrics = await (await fetch(`${clientUrl}/metrics`)).text();
      const changes = Number(/^etcd_server_leader_changes_seen_total (\d+)$/mu.exec(metrics)?.[1]);
      t.ok(changes >= 2, `${name} has counted the old leader and the new one`);
    }
    cluster.startMember(victim);
    await more();
  }
  const leader = await cluster.leader();
  t.equal(await cluster.stopMember(leader, 'SIGTERM'), 0, 'a leader stops cleanly on SIGTERM');
  t.match(leader.output, /"msg":"stopped"/u);
  await more();
  cluster.startMember(leader);
  await more();
  for (const writer of writers) await writer.stop();

  await using client = new EtcdClient({ endpoints: cluster.urls });
  const all = await client.range({ key: bytes('w/'), rangeEnd: bytes('w0') });
  const there = new Set(all.kvs.map((kv) => kv.key.toString()));
  const wanted = writers.flatMap((each) => each.acknowledged);
  const maybe = new Set(writers.flatMap((each) => each.unknown));
  t.same(
    wanted.filter((key) => !there.has(key)),
    [],
    `all ${wanted.length} acknowledged writes are there`,
  );
  t.same(
    all.kvs.filter((kv) => kv.version !== 1),
    [],
    'no write was applied twice',
  );
  const known = new Set(wanted);
  t.same(
    [...there].filter((key) => !known.has(key) && !maybe.has(key)),
    [],
    'no refused write was applied',
  );

  const inOrder = (kvs: readonly KeyValue[]): string[] => kvs.map((kv) => `${kv.modRevision}/${kv.key.toString()}`);
  const byRevision = inOrder([...all.kvs].sort((a, b) => a.modRevision - b.modRevision));
  for (const follower of followers) {
    await eventually(() => follower.events.length >= all.kvs.length);
    await follower.stop();
    t.same(inOrder(follower.events), byRevision, 'the watch delivered each write once, in order');
  }
  const resumed = followers.reduce((sum, each) => sum + each.resumed, 0);
  t.ok(resumed > 0, `watches were resumed ${resumed} times`);
  await cluster.converged();
});

await t.test('every member serves every request, and a restart of the cluster loses nothing', async (t) => {
  for (const [i, url] of cluster.urls.entries()) {
    await using client = new EtcdClient({ endpoints: [url] });
    const { header } = await client.put({ key: bytes(`k/${i}`), value: bytes('x') });
    for (const other of cluster.urls) {
      await using reader = new EtcdClient({ endpoints: [other] });
      const { kvs } = await reader.range({ key: bytes(`k/${i}`) });
      t.equal(kvs[0]?.modRevision, header.revision, `written at ${url}, read at ${other}`);
    }
    const { id } = await client.leaseGrant({ ttl: 1000, id: BigInt(i + 1) });
    t.equal((await client.leaseKeepAlive(id)).ttl, 1000);
    t.equal((await client.memberList()).members.length, 3);
  }
  await using client = new EtcdClient({ endpoints: cluster.urls });
  await client.put({ key: bytes('leased'), lease: 2n });
  await client.compact({ revision: 3 });
  const codes = await cluster.stopAll('SIGTERM');
  t.same(codes, [0, 0, 0]);
  await cluster.startAll();
  t.equal((await client.range({ key: bytes('k/'), rangeEnd: bytes('k0') })).count, 3);
  t.same((await client.leaseTimeToLive({ id: 2n, keys: true })).keys, [bytes('leased')]);
  await t.rejects(client.range({ key: bytes('k/0'), revision: 2 }), { code: 'compacted' });
});

await t.test('two of three members accept writes, and one does not', async (t) => {
  const leader = await cluster.leader();
  const [first, second] = cluster.members.filter((each) => each !== leader);
  if (first === undefined || second === undefined) throw new Error('no followers');
  await cluster.stopMember(first, 'SIGKILL');
  await using client = new EtcdClient({ endpoints: [leader.clientUrl] });
  await client.put({ key: bytes('a') });
  await cluster.stopMember(second, 'SIGKILL');
  const refused = await client.put({ key: bytes('b') }).then(
    () => undefined,
    (error: unknown) => error,
  );
  t.ok(isEtcdError(refused), 'nothing is acknowledged without a majority');
  t.equal((await client.range({ key: bytes('a'), serializable: true })).count, 1, 'stale reads work');
  t.equal((await fetch(`${leader.clientUrl}/health`)).status, 503);
  cluster.startMember(second);
  await eventually(async () => await client.put({ key: bytes('c') }));
});

await t.test('a bad flag exits with status 2 and the flag’s name', async (t) => {
  for (const flag of ['--no-such-flag', '--initial-cluster-state']) {
    const argv = [componentMain('kv-raft'), `${flag}=else`];
    t.match(await runProgram(process.execPath, argv, { allowFailure: true }), { code: 2, stderr: containing(flag) });
  }
});
