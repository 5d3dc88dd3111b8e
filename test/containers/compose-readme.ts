import { setTimeout as delay } from 'node:timers/promises';
import { containing, type Test } from '@naru/testkit/tap';
import { eventually } from '@naru/testkit';
import { request } from 'undici';
import { commandsOf, normalizeOutput, textOf } from '../e2e/manual.ts';
import type { Terminal } from '../e2e/shell-session.ts';
import { ingress, NGINX, withOwnPorts, type ComposeProject } from './compose-project.ts';

/** Requests nginx through the Ingress until `during` has ended. */
async function underTraffic(during: () => Promise<void>): Promise<{ served: number; failures: string[] }> {
  const done = new AbortController();
  const result = { served: 0, failures: [] as string[] };
  const traffic = (async () => {
    for (; !done.signal.aborted; await delay(10)) {
      const text = await request(ingress, { reset: true }).then(async ({ body }) => await body.text(), String);
      if (NGINX.test(text)) result.served++;
      else result.failures.push(text);
    }
  })();
  await during().finally(() => done.abort());
  await traffic;
  return result;
}

/**
 * Runs and checks the Compose commands of the README and of docs/guides/compose.md. They leave a stopped cluster with nginx and the pod
 * `ferry`, and the shell has the README's aliases.
 */
export async function followReadme(t: Test, { shell, type, lines, answer }: ComposeProject): Promise<void> {
  let up: Terminal | undefined;
  /** Checks for specific commands. All other commands only have to succeed. */
  const expected: readonly (readonly [RegExp, (t: Test, command: string) => Promise<unknown>])[] = [
    [
      /^docker compose up$/u,
      async (_, command) => {
        up = shell.open(command);
        await up.sees(/The cluster is ready/u);
      },
    ],
    [/\/nodes$/u, async (t, command) => t.match(await type(command), /"node-1"[^]*"node-2"/u, command)],
    [/^curl http:/u, async (t, command) => t.match(await answer(command.slice('curl'.length)), NGINX, command)],
    [
      /compose kill .* leader/u,
      async (t, command) => {
        const members = ['kv-1', 'kv-2', 'kv-3'];
        let killed = '';
        const { served, failures } = await underTraffic(async () => {
          await type(command);
          const running = await lines('docker compose ps --services');
          killed = members.filter((each) => !running.includes(each)).join();
          await up?.sees(new RegExp(`kv-\\d is the leader \\(term \\d+\\) · ${killed} is down · writes succeed`, 'u'));
        });
        t.match(up?.shown, containing(`${killed} is the leader`), `${killed} was the leader`);
        t.strictSame(failures, [], 'no request failed during the election');
        t.ok(served > 0, `${served} requests were served`);
        t.match(await type('docker compose exec -T naru naru status'), new RegExp(`^${killed} +kv +unavailable`, 'mu'));
        t.notOk((await lines('docker compose ps --services')).includes(killed), 'the killed member is not restarted');
      },
    ],
    [
      /compose start kv-/u,
      async (t, command) => {
        await type(command);
        await up?.sees(/ is down[^]*3 of 3/u);
        const shown = normalizeOutput(up?.shown ?? '');
        for (const line of normalizeOutput(await textOf('README.md', 'Watch a failover')).split('\n'))
          t.match(shown, containing(line), 'the README shows real output');
      },
    ],
    [/pod\.yaml$/u, async (t, command) => t.match(await type(command), /"kind": ?"Pod"/u, command)],
    [
      /watch=true/u,
      async (_, command) => {
        const watch = shell.open(`${command} --silent`);
        await watch.sees(/\{"type":"(ADDED|MODIFIED)".*"name":"ferry".*"phase":"Running"/u);
        await watch.interrupt();
      },
    ],
    [
      /naru status$/u,
      async (_, command) =>
        await eventually(async () =>
          /running +leader[^]*^node-2 +node +running/mu.test(await type(`${command} < /dev/null`)),
        ),
    ],
    [
      /--scale apiserver=3$/u,
      async (t, command) => {
        const before = await lines('docker compose ps --quiet');
        await type(command);
        t.equal((await lines('docker compose ps --quiet apiserver')).length, 3, command);
        const after = await lines('docker compose ps --quiet');
        t.strictSame(
          before.filter((each) => !after.includes(each)),
          [],
          'new files in the checkout recreate no container',
        );
      },
    ],
    [
      /compose down$/u,
      async (t, command) => {
        const before = up?.shown.length;
        await type(command);
        t.equal((await type('docker compose ps --quiet')).trim(), '', '`down` stops every container');
        await up?.interrupt();
        t.notMatch(up?.shown.slice(before), /are down|fail|exited with code [^0]/u, '`down` reports no error');
        t.notMatch(up?.shown, /"level"|^\S* *\| +at /mu, 'the terminal shows no component log and no stack trace');
      },
    ],
  ];
  const commands = [
    ...(await commandsOf('README.md', 'Run it with Docker Compose')),
    ...(await commandsOf('README.md', 'Watch a failover')),
    ...(await commandsOf('docs/guides/compose.md', 'Everyday commands')),
  ].map(withOwnPorts);
  for (const [pattern] of expected)
    t.ok(
      commands.some((each) => pattern.test(each)),
      `${String(pattern)} is in the manual`,
    );
  for (const command of commands) {
    t.comment(command);
    const check = expected.find(([pattern]) => pattern.test(command))?.[1];
    await (check === undefined ? type(command) : check(t, command));
  }
}
