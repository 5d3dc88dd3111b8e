import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { RestClient } from '@naru/client';
import { newKubeconfig } from '@naru/component';
import { componentMain } from './component-main.ts';
import { eventually } from './eventually.ts';
import { startStore } from './test-store.ts';

export interface ComponentProcess {
  readonly child: ChildProcess;
  /** The port in its first `listening` line. */
  readonly port: number;
  /** How often it has logged this message. */
  readonly countLogged: (message: string) => number;
  readonly exited: Promise<number | null>;
}

export interface ControlPlaneProcesses extends AsyncDisposable {
  readonly apiserver: ComponentProcess;
  /** The administrator's client. */
  readonly client: RestClient;
  /** Starts a component with a kubeconfig for the user, and waits until its health port listens. */
  start(component: string, flags?: readonly string[]): Promise<ComponentProcess>;
}

async function startProcess(
  component: string,
  flags: readonly string[],
  stack: AsyncDisposableStack,
): Promise<ComponentProcess> {
  const child = spawn(process.execPath, [componentMain(component), ...flags], { stdio: ['ignore', 'pipe', 'inherit'] });
  const exited = once(child, 'exit').then(([code]) => code as number | null);
  const kill = (): boolean => child.kill('SIGKILL');
  process.once('exit', kill);
  stack.defer(async () => {
    process.off('exit', kill);
    kill();
    await exited;
  });
  const lines: string[] = [];
  const port = await new Promise<number>((resolve, reject) => {
    createInterface({ input: child.stdout }).on('line', (line) => {
      lines.push(line);
      const entry = JSON.parse(line) as { readonly msg?: string; readonly port?: number };
      if (entry.msg === 'listening' && entry.port !== undefined) resolve(entry.port);
    });
    void exited.then((code) => reject(new Error(`${component} exited with ${code}: ${lines.join('\n')}`)));
  });
  const countLogged = (message: string): number => lines.filter((line) => line.includes(`"msg":"${message}"`)).length;
  return { child, port, exited, countLogged };
}

/**
 * Starts an API server process with RBAC, for tests of another component's process. Disposal kills all processes.
 * @param user the identity of the components under test, such as `system:kube-scheduler`
 */
export async function startControlPlaneProcesses(user: string): Promise<ControlPlaneProcesses> {
  await using starting = new AsyncDisposableStack();
  const directory = await mkdtemp(join(tmpdir(), 'naru-control-plane-'));
  starting.defer(async () => await rm(directory, { recursive: true }));
  const [tokens, kubeconfig] = [join(directory, 'tokens.csv'), join(directory, 'kubeconfig')];
  await writeFile(tokens, `admin,admin,1,"system:masters"\ncomponent,${user},2,\n`);
  const store = starting.use(await startStore());
  const apiserverFlags = [
    `--etcd-servers=${store.clientUrl}`,
    '--bind-address=127.0.0.1',
    '--secure-port=0',
    `--token-auth-file=${tokens}`,
    '--authorization-mode=Node,RBAC',
  ];
  const apiserver = await startProcess('apiserver', apiserverFlags, starting);
  const server = `http://127.0.0.1:${apiserver.port}`;
  const client = starting.use(new RestClient({ server, bearerToken: 'admin' }));
  await writeFile(
    kubeconfig,
    JSON.stringify(newKubeconfig({ cluster: 'c', user: 'u' }, { server, token: 'component' })),
  );
  await eventually(async () => await client.raw('GET', '/readyz'));
  const stack = starting.move();
  const access = [`--kubeconfig=${kubeconfig}`, '--healthz-bind-address=127.0.0.1:0'];
  return {
    apiserver,
    client,
    start: async (component, flags = []) => await startProcess(component, [...access, ...flags], stack),
    [Symbol.asyncDispose]: async () => await stack.disposeAsync(),
  };
}
