// What differs between operating systems. It runs in a project that has installed the package, so it uses only Node's own test runner.
import assert from 'node:assert/strict';
import { spawn, spawnSync, type ChildProcessWithoutNullStreams } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { dirname, join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { startCluster } from 'naru';

/** An emulator is some twenty times slower than its host. */
const limit = { timeout: 400_000 };
const isWindows = process.platform === 'win32';

/** Writes a file as Git checks it out on Windows. */
function writeCrlf(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text.replaceAll('\n', '\r\n'));
}

// Both wrappers stay the operator's parent. npm installs such a pair for each command.
writeCrlf('bin/wrapper.cmd', '@node operator.mjs %*\n');
writeFileSync('bin/wrapper', '#!/bin/sh\nnode operator.mjs "$@"\nexit\n', { mode: 0o755 });

/** Connects to an operator. `ended` resolves when its process has ended. */
async function watchOperator(port: unknown): Promise<{ readonly ended: Promise<unknown> }> {
  const socket = connect(Number(port), '127.0.0.1').on('error', () => undefined);
  await once(socket.resume(), 'connect');
  return { ended: new Promise((done) => socket.once('close', done)) };
}

/** The first group of the first line of output that matches. */
async function printed(child: ChildProcessWithoutNullStreams, pattern: RegExp): Promise<string> {
  const lines: string[] = [];
  return await new Promise((done, fail) => {
    for (const input of [child.stdout, child.stderr])
      createInterface({ input }).on('line', (line) => {
        lines.push(line);
        const [, found] = pattern.exec(line) ?? [];
        if (found !== undefined) done(found);
      });
    child.once('close', () => fail(new Error(lines.join('\n'))));
  });
}

await test('the library', limit, async (t) => {
  const cluster = await startCluster({ nodes: 0 });
  t.after(async () => await cluster.stop());

  await t.test('apply reads CRLF files by path, directory, glob and file URL', async () => {
    const file = resolve('나루 #1', 'text.yaml');
    writeCrlf(
      file,
      '---\napiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: text\ndata:\n  text: |\n    a\n    b\n---\n',
    );
    for (const source of [file, dirname(file), join(dirname(file), '*.yaml'), '나루*/*.yaml', pathToFileURL(file)])
      assert.deepEqual((await cluster.apply(source))[0]?.data, { text: 'a\nb\n' });
  });

  await t.test("a command gets its arguments unchanged, and stop() ends a wrapper's child", async () => {
    const args = ['a b', '', 'a&b|c', '{"a":"b c"}', 'C:\\a b\\', '--a=b,c', '$HOME', '^(!)', '%PATH%', '나루'];
    for (const program of [['node', 'operator.mjs'], ['./bin/wrapper']]) {
      const running = await cluster.runOperator({ operator: { command: [...program, ...args] }, ...limit });
      const { data } = await cluster.waitFor('ConfigMap/started');
      assert.equal(data.args, JSON.stringify(args));
      const { ended } = await watchOperator(data.port);
      await running.stop();
      await ended;
      await cluster.delete('ConfigMap/started');
    }
  });

  await t.test('a command that fails is reported with its status and output', async () => {
    for (const [operator, message] of [
      [{ command: ['no-such-manager'] }, /exited with status 127\n.*no-such-manager: not found/u],
      [{ command: ['node', '-e', 'console.error("bad"); process.exitCode = 3'] }, /exited with status 3\nbad$/u],
      [{ command: ['node'], cwd: 'no-such-directory' }, /could not start in no-such-directory/u],
    ] as const)
      await assert.rejects(cluster.runOperator({ operator, ...limit }), { message });
  });
});

await test("a wrapper's child ends when the test is killed", limit, async (t) => {
  const script = `const cluster = await (await import('naru')).startCluster({ nodes: 0 });
    await cluster.runOperator({ operator: { command: ['./bin/wrapper'] }, timeout: ${limit.timeout} });
    console.log('port', (await cluster.waitFor('ConfigMap/started')).data.port);`;
  // A killed test leaves its kubeconfig in the temporary directory.
  const child = spawn(process.execPath, ['--input-type=module', '-e', script], {
    env: { ...process.env, TMPDIR: process.cwd() },
  });
  t.after(() => child.kill('SIGKILL'));
  const { ended } = await watchOperator(await printed(child, /^port (\d+)/u));
  child.kill('SIGKILL');
  await ended;
});

await test('the disk store locks its directory, and keeps a write when it is killed', limit, async (t) => {
  const urls = ['client', 'peer'].map((each) => `--listen-${each}-urls=http://127.0.0.1:0`);
  const start = async (directory: string): Promise<{ child: ChildProcessWithoutNullStreams; url: string }> => {
    const child = spawn(process.execPath, ['node_modules/naru/dist/kv-raft.mjs', `--data-dir=${directory}`, ...urls]);
    t.after(() => child.kill('SIGKILL'));
    return { child, url: `http://127.0.0.1:${await printed(child, /"port":(\d+),"purpose":"client"/u)}` };
  };
  const post = async (url: string, body: object): Promise<string> =>
    await (await fetch(url, { method: 'POST', body: JSON.stringify(body) })).text();
  const first = await start('store');
  assert.match(await post(`${first.url}/v3/kv/put`, { key: 'Zm9v', value: 'YmFy' }), /"revision":"2"/u);
  await assert.rejects(start(isWindows ? 'STORE' : 'store'), /is in use by another process/u);
  first.child.kill('SIGKILL');
  await once(first.child, 'close');
  const second = await start('store');
  assert.match(await post(`${second.url}/v3/kv/range`, { key: 'Zm9v' }), /"value":"YmFy"/u);
});

await test(
  "naru explore runs a CRLF test with commands, and gives the operator its pod's volume and variables",
  limit,
  () => {
    writeCrlf(
      'pod.yaml',
      `apiVersion: v1
kind: ConfigMap
metadata: { name: settings }
data: { greeting: hello }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: { name: operator }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin }
subjects: [{ kind: ServiceAccount, name: default }]
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: operator }
spec:
  selector: { matchLabels: { app: operator } }
  template:
    metadata: { labels: { app: operator } }
    spec:
      volumes: [{ name: settings, configMap: { name: settings } }]
      containers:
        - name: manager
          image: operator
          env: [{ name: GREETING_FILE, value: /settings/greeting }, { name: log.level, value: debug }]
          volumeMounts: [{ name: settings, mountPath: /settings }]
`,
    );
    writeCrlf(
      'kuttl/start/00-assert.yaml',
      `apiVersion: v1
kind: ConfigMap
metadata: { name: started, namespace: default }
data: { greeting: hello, level: debug }
---
apiVersion: kuttl.dev/v1beta1
kind: TestAssert
timeout: 120
commands:
  - command: node -e "fs.accessSync(process.argv[1])" "$KUBECONFIG"
`,
    );
    const line = `${join('node_modules', '.bin', 'naru')} explore ${join('kuttl', 'start')} --install pod.yaml --faults none --timeout 3m -- node operator.mjs`;
    const { status, stdout, stderr } = spawnSync(line, { shell: true, encoding: 'utf8', ...limit });
    assert.equal(status, 0, stdout + stderr);
    assert.match(stdout, /^PASS start /mu);
  },
);
