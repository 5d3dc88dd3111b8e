import { execFile } from 'node:child_process';
import { eventually, freePort, StoreCluster, type StoreClusterOptions, type StoreMember } from '@naru/testkit';
import t from '@naru/testkit/tap';

/** Asks a member by the JSON gateway. */
async function ask(member: StoreMember, path: string, body: object = {}): Promise<Response> {
  const init = { method: 'POST', body: JSON.stringify(body), signal: AbortSignal.timeout(5000) };
  return await fetch(`${member.clientUrl}${path}`, init);
}

interface Answer {
  readonly status: number;
  readonly output: string;
}

/** etcdctl's output, without the IDs, addresses and times that differ between clusters. */
async function etcdctl(endpoints: readonly StoreMember[], argv: readonly string[]): Promise<Answer> {
  const urls = endpoints.map(({ clientUrl }) => clientUrl).join();
  const { status, output } = await new Promise<Answer>((resolve) => {
    const env = { ...process.env, ETCDCTL_API: '3' };
    // etcdctl retries a learner's refusal for seconds before it prints it.
    const options = { env, timeout: 40_000 };
    execFile('etcdctl', [`--endpoints=${urls}`, '--command-timeout=30s', ...argv], options, (error, stdout, stderr) => {
      const code = error === null ? 0 : typeof error.code === 'number' ? error.code : -1;
      resolve({ status: code, output: stdout + stderr });
    });
  });
  return { status, output };
}

function mask({ status, output }: Answer): Answer {
  const lines = output
    .split('\n')
    .filter((line) => !line.startsWith('{"level"'))
    .map((line) =>
      line
        .replaceAll(/(?<=ETCD_INITIAL_CLUSTER=").*(?=")/gu, (list) => list.split(',').toSorted().join())
        // An id is made of the URLs and the second: within the same one it is the id that is found taken.
        .replaceAll(/member ID already exist|Peer URLs already exists/gu, 'MEMBER EXISTS')
        .replaceAll(/:\d{5}/gu, ':PORT')
        .replaceAll(/ *\b[0-9a-f]{12,16}\b/gu, ' ID'),
    );
  return { status, output: lines.toSorted().join('\n') };
}

type Step = (argv: readonly string[], endpoints?: readonly StoreMember[]) => Promise<Answer>;

/** Takes a cluster through all membership changes, and passes each response to `note`. */
async function tour(cluster: StoreCluster, note: (step: string, answer: unknown) => void): Promise<void> {
  const [a, b, c] = cluster.members as [StoreMember, StoreMember, StoreMember];
  const run: Step = async (argv, endpoints = [a, b]) => await etcdctl(endpoints, argv);
  const tell: Step = async (argv, endpoints) => {
    const answer = await run(argv, endpoints);
    note(argv.map((each) => each.replaceAll(/:\d{5}|\b[0-9a-f]{12,16}\b/gu, '…')).join(' '), mask(answer));
    return answer;
  };
  /** Retries a refused change: members must have been connected for long enough, and a learner must catch up. */
  const succeed: Step = async (argv, endpoints) =>
    await eventually(async () => {
      const answer = await run(argv, endpoints);
      if (answer.status !== 0) throw new Error(answer.output);
      note(argv.slice(0, 2).join(' '), mask(answer));
      return answer;
    });
  const idOf = async (member: StoreMember): Promise<string> => {
    const { output } = await run(['member', 'list']);
    return (
      output
        .split('\n')
        .find((line) => line.includes(member.peerUrl))
        ?.split(',')[0] ?? ''
    );
  };
  const started = async (member: StoreMember): Promise<void> => {
    await eventually(async () => {
      const { members } = (await (await ask(a, '/v3/cluster/member/list')).json()) as {
        readonly members: readonly { readonly name?: string; readonly peerURLs: readonly string[] }[];
      };
      return members.some(({ name, peerURLs }) => name === member.name && peerURLs.includes(member.peerUrl));
    });
  };
  const healthy = async (members: readonly StoreMember[]): Promise<void> => {
    for (const member of members) await eventually(async () => (await fetch(`${member.clientUrl}/health`)).ok);
  };

  const unusedUrl = `http://127.0.0.1:${await freePort()}`;
  await run(['put', 'before', 'all']);
  const d = await cluster.newMember('d');
  await tell(['member', 'add', 'd', '--peer-urls=nonsense']);
  await succeed(['member', 'add', 'd', '--learner', `--peer-urls=${d.peerUrl}`]);
  await tell(['member', 'add', 'd', `--peer-urls=${d.peerUrl}`]);
  await tell(['member', 'add', 'e', '--learner', `--peer-urls=${unusedUrl}`]);
  const dId = await idOf(d);
  await tell(['member', 'promote', dId]);
  cluster.joinMember(d, cluster.members);
  await started(d);
  await eventually(async () => (await ask(d, '/v3/maintenance/status')).ok);
  await tell(['get', 'before'], [d]);
  const before = Buffer.from('before').toString('base64');
  await eventually(async () => {
    const response = await ask(d, '/v3/kv/range', { key: before, serializable: true });
    return ((await response.json()) as { readonly count?: string }).count === '1';
  });
  await tell(['put', 'x', 'y'], [d]);
  await succeed(['member', 'promote', dId]);
  await tell(['member', 'promote', dId]);
  await tell(['get', 'before'], [d]);

  await tell(['member', 'update', '1234567890abcdef', `--peer-urls=${unusedUrl}`]);
  await tell(['member', 'update', dId, `--peer-urls=${a.peerUrl}`]);
  await tell(['member', 'update', dId, `--peer-urls=${d.peerUrl.replace('127.0.0.1', 'localhost')}`]);
  await tell(['member', 'update', dId, `--peer-urls=${d.peerUrl}`]);
  await tell(['member', 'remove', '1234567890abcdef']);

  // A member dies, and another takes its place.
  const cId = await idOf(c);
  await cluster.stopMember(c, 'SIGKILL');
  await healthy([a, b, d]);
  await tell(['member', 'remove', cId], [a, b, d]);
  const e = await cluster.newMember('e');
  await succeed(['member', 'add', 'e', `--peer-urls=${e.peerUrl}`], [a, b, d]);
  cluster.joinMember(e, [a, b, d, e]);
  await started(e);
  await succeed(['get', 'before'], [e]);
  await cluster.stopMember(e, 'SIGTERM');
  cluster.joinMember(e, [a, b, d, e]);
  await succeed(['put', 'after', 'the restart'], [e]);

  // A removed member exits, and exits again when it is started with its old data.
  const exitOf = async (member: StoreMember): Promise<object> => ({
    code: await cluster.exitOf(member),
    logsReason: member.output.includes('permanently removed from the cluster'),
  });
  await succeed(['member', 'remove', dId]);
  note('the removed member ends', await exitOf(d));
  cluster.startMember(d);
  note('and again', await exitOf(d));
  await healthy([a, b, e]);
  await tell(['member', 'list'], [a, b, e]);
  await tell(['get', '', '--prefix'], [a, b, e]);
}

await t.test('membership changes through etcdctl give the same output as on etcd', async (t) => {
  const record = async (options: StoreClusterOptions): Promise<[string, unknown][]> => {
    const told: [string, unknown][] = [];
    await using cluster = await StoreCluster.start(options);
    try {
      await tour(cluster, (step, answer) => told.push([step, answer]));
    } catch (cause) {
      const outputs = cluster.members.map(({ name, output }) => `${name}: ${output.slice(-1500)}`).join('\n');
      throw new Error(`after ${told.length} steps, ${JSON.stringify(told.at(-1))}: ${String(cause)}\n${outputs}`, {
        cause,
      });
    }
    return told;
  };
  const etcd = await record({ kind: 'etcd' });
  const ours = await record({ kind: 'kv-raft' });
  for (const [i, [step, answer]] of etcd.entries()) t.strictSame(ours[i], [step, answer], step);
  t.equal(ours.length, etcd.length);
});
