/** Runs the dashboard in the process that observes the cluster: the supervisor, or the Compose service `naru`. */
import { join } from 'node:path';
import { namespaces, roleBindings, type KubeObject, type Named } from '@naru/api';
import { pageDirOf } from '@naru/bundler';
import { followKubeconfig } from '@naru/client';
import { createLogger, systemEnvironment, type HostPort } from '@naru/component';
import type { ControlPlane as ShownControlPlane } from '@naru/dashboard';
import { LOOPBACK } from '@naru/embedded/cluster-defaults';
import { root } from '../../../base/installation.ts';
import type { HealthProbe } from '../../../health/health-probe.ts';
import { readMemoryUse } from '../../../health/memory-use.ts';
import type { ControlPlane } from '../../../machine/machine.ts';
import { files } from '../../../spec/data-dir-layout.ts';
import { adminClient } from '../../../state/admin-client.ts';
import type { StoreObserver } from '../../../store/observer/store-observer.ts';

const USER = 'system:dashboard';
/** The ClusterRole with the dashboard's write permissions, which are bound only in the example's namespace. */
const EXAMPLE_ROLE = 'system:dashboard-example';
export const EXAMPLE_FILE = join('examples', 'dashboard.yaml');

/** The example's path as a user in `cwd` would type it. */
export const exampleFileFrom = (cwd: string): string => (root === cwd ? EXAMPLE_FILE : join(root, EXAMPLE_FILE));

export interface HostOptions extends Pick<ShownControlPlane, 'processes' | 'control' | 'findings'> {
  readonly observer: StoreObserver;
  readonly probe: HealthProbe;
  readonly listen: HostPort;
  /** The port on the user's localhost, if it differs from the listening port. */
  readonly publishedPort?: number;
  readonly ingressPort: number;
  /** The example's path as the user would type it. */
  readonly exampleFile: string;
  /** The command that prints the dashboard's URL, as the user would type it. */
  readonly urlCommand: string;
}

export interface HostedDashboard extends AsyncDisposable {
  /** Includes the token. */
  readonly url: string;
}

/** The dashboard's identity cannot create namespaces or grant roles, so the admin does this one fixed step for it. */
async function grantExample({ options, server }: ControlPlane, namespace: Named<KubeObject>): Promise<void> {
  await using client = await adminClient(options.dataDir, server);
  const { name } = namespace.metadata;
  const apiGroup = 'rbac.authorization.k8s.io';
  const binding = {
    apiVersion: `${apiGroup}/v1`,
    kind: 'RoleBinding',
    metadata: { name: EXAMPLE_ROLE },
    roleRef: { apiGroup, kind: 'ClusterRole', name: EXAMPLE_ROLE },
    subjects: [{ apiGroup, kind: 'User', name: USER }],
  };
  const { FIELD_MANAGER } = await import('@naru/dashboard');
  await client.patch(namespaces, name, 'apply', namespace, { fieldManager: FIELD_MANAGER });
  await client.patch(roleBindings, EXAMPLE_ROLE, 'apply', binding, { fieldManager: FIELD_MANAGER, namespace: name });
}

/** If another program has the port, the dashboard takes a free one: it must not keep a cluster from starting. */
export async function hostDashboard(controlPlane: ControlPlane, options: HostOptions): Promise<HostedDashboard> {
  const { observer, probe, processes, control, ingressPort, urlCommand } = options;
  await using cleanup = new AsyncDisposableStack();
  const { signal } = cleanup.adopt(new AbortController(), (each) => each.abort());
  const environment = systemEnvironment(createLogger({ name: 'dashboard', level: 'warn' }), signal);
  const identity = await followKubeconfig(join(controlPlane.options.dataDir, files.dashboardKubeconfig), environment);
  // Loads fastify only now, so that the commands that serve nothing start faster.
  const { startDashboard } = await import('@naru/dashboard');
  const start = async (listen: HostPort): ReturnType<typeof startDashboard> =>
    await startDashboard(
      {
        listen,
        pageDir: pageDirOf(root),
        urlCommand,
        api: { ...identity, server: controlPlane.server },
        controlPlane: {
          get members() {
            return observer.memberNames;
          },
          record: (listener) => observer.record(listener),
          processes,
          findings: options.findings,
          memoryUse: async () => await readMemoryUse(controlPlane, probe),
          ...(control === undefined ? {} : { control }),
        },
        example: {
          manifest: join(root, EXAMPLE_FILE),
          file: options.exampleFile,
          ingressPort,
          grant: async (namespace) => await grantExample(controlPlane, namespace),
        },
      },
      environment,
    );
  const { port, token } = cleanup.use(
    await start(options.listen).catch(async (error: NodeJS.ErrnoException) => {
      if (error.code !== 'EADDRINUSE') throw error;
      return await start({ ...options.listen, port: 0 });
    }),
  );
  const owned = cleanup.move();
  return {
    url: `http://${LOOPBACK}:${options.publishedPort ?? port}/#token=${token}`,
    [Symbol.asyncDispose]: async () => await owned.disposeAsync(),
  };
}

export const dashboardLine = (url: string): string => `dashboard: ${url}`;
