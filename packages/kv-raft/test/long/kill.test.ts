import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { eventually, freePorts } from '@naru/testkit';
import t from '@naru/testkit/tap';

interface Answer {
  readonly id: number;
  readonly leader?: boolean;
  readonly items?: readonly string[];
  readonly count?: number;
  readonly error?: string;
}

/** A member in a process that can be killed. */
class MemberProcess {
  readonly name: string;
  readonly #child: ChildProcess;
  readonly #exited: Promise<unknown>;
  readonly #waiting = new Map<number, (answer: Answer) => void>();
  #id = 0;
  leads = false;
  isReady = false;

  constructor(name: string, dataDir: string, urls: readonly string[]) {
    this.name = name;
    const script = join(import.meta.dirname, 'member-process.ts');
    const child = spawn(process.execPath, [script, name, dataDir, ...urls], { stdio: ['pipe', 'pipe', 'inherit'] });
    this.#child = child;
    this.#exited = once(child, 'exit');
    createInterface({ input: child.stdout }).on('line', (line) => {
      const answer = JSON.parse(line) as Answer;
      this.isReady = true;
      if (answer.leader !== undefined) this.leads = answer.leader;
      this.#waiting.get(answer.id)?.(answer);
      this.#waiting.delete(answer.id);
    });
    child.stdin.on('error', () => undefined);
  }

  /** Resolves without an answer when the process dies first. */
  async ask(request: { readonly put?: string }): Promise<Answer> {
    const id = ++this.#id;
    const answered = new Promise<Answer>((resolve) => this.#waiting.set(id, resolve));
    this.#child.stdin?.write(`${JSON.stringify({ id, ...request })}\n`);
    const gone = this.#exited.then(() => ({ id, error: 'killed' }));
    return await Promise.race([answered, gone]);
  }

  async kill(): Promise<void> {
    this.leads = false;
    this.isReady = false;
    this.#child.kill('SIGKILL');
    await this.#exited;
  }
}

await t.test(
  'acknowledged writes survive killed members, once and in order, across WAL segments and snapshots',
  async (t) => {
    const scratch = await mkdtemp(join(tmpdir(), 'kv-raft-kill-'));
    const urls = (await freePorts(3)).map((port) => `http://127.0.0.1:${port}`);
    const names = ['m1', 'm2', 'm3'];
    const members = new Map<string, MemberProcess>();
    const start = (name: string): void => {
      members.set(name, new MemberProcess(name, join(scratch, name), urls));
    };
    t.teardown(async () => {
      for (const member of members.values()) await member.kill();
      await rm(scratch, { recursive: true });
    });
    for (const name of names) start(name);
    // A founder without a log needs both others to join.
    await eventually(() => [...members.values()].every(({ isReady }) => isReady));
    const leader = async (): Promise<MemberProcess> =>
      await eventually(() => [...members.values()].find((member) => member.leads) ?? false);

    const acknowledged: string[] = [];
    const progress = { writing: true, next: 0 };
    const write = async (): Promise<void> => {
      while (progress.writing) {
        const ready = [...members.values()].filter((member) => member.isReady);
        const member = ready[progress.next % Math.max(1, ready.length)];
        if (member === undefined) {
          await new Promise((done) => setTimeout(done, 5));
          continue;
        }
        const item = `item ${progress.next++}`;
        const answer = await member.ask({ put: item });
        if (answer.count !== undefined) acknowledged.push(item);
        else await new Promise((done) => setTimeout(done, 5));
      }
    };
    const writers = [write(), write(), write(), write()];

    // Each time one more is acknowledged than before: the cluster is at work, whatever was killed.
    const goOn = async (): Promise<void> => {
      const before = acknowledged.length;
      await eventually(() => acknowledged.length >= before + 30);
    };
    await goOn();
    for (let round = 0; round < 3; round++) {
      const victim = await leader();
      await victim.kill();
      await goOn();
      start(victim.name);
      await goOn();
    }
    const follower = names.find((name) => members.get(name)?.leads === false) ?? '';
    await members.get(follower)?.kill();
    await goOn();
    start(follower);
    for (const member of members.values()) await member.kill();
    for (const name of names) start(name);
    await goOn();
    progress.writing = false;
    await Promise.all(writers);

    const lists = await Promise.all(
      names.map(async (name) => await eventually(async () => (await members.get(name)?.ask({}))?.items ?? false)),
    );
    for (const [i, items] of lists.entries()) {
      t.equal(new Set(items).size, items.length, `${names[i]} has no duplicate`);
      const there = new Set(items);
      t.strictSame(
        acknowledged.filter((item) => !there.has(item)),
        [],
        `${names[i]} has all ${acknowledged.length} acknowledged writes`,
      );
    }
    const shortest = Math.min(...lists.map((items) => items.length));
    t.equal(new Set(lists.map((items) => items.slice(0, shortest).join())).size, 1, 'all have the same order');
  },
);
