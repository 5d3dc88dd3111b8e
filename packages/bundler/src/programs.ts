/** What is bundled, and where each bundle goes. */
import { basename, join } from 'node:path';

/** The cluster's components. Each is a package with a `src/main.ts`. */
export const components = [
  'kv-raft',
  'apiserver',
  'controller-manager',
  'scheduler',
  'kubelet',
  'kube-proxy',
  'cluster-dns',
  'ingress',
  'metrics-server',
] as const;

const sourceOf = (name: string, file = 'main.ts'): { readonly in: string; readonly out: string } => ({
  in: join('packages', name, 'src', file),
  out: name,
});

/** The worker thread of `startCluster()`. */
export const clusterWorker = { ...sourceOf('naru', join('library', 'cluster-worker.ts')), out: 'cluster-worker' };

/** The bundles with a code cache: the components, the CLI, the API server of `naru envtest --controllers`, the compact process and the worker. */
export const programs = [
  ...components.map((name) => sourceOf(name)),
  sourceOf('naru', 'cli.ts'),
  { ...sourceOf('embedded', join('envtest', 'main.ts')), out: 'envtest-apiserver' },
  { ...sourceOf('embedded', join('compact', 'main.ts')), out: 'compact' },
  clusterWorker,
];

/** The entry points of the ES module bundles. `out` is the output path without `.mjs`. */
export const modules: { readonly in: string; readonly out: string }[] = [
  { ...sourceOf('component', 'process/run-bundle.ts'), out: 'internal/run-bundle' },
  { ...sourceOf('naru', 'run-cli-bundle.ts'), out: 'internal/run-cli-bundle' },
  { ...sourceOf('naru', join('library', 'run-worker-bundle.ts')), out: 'internal/run-worker-bundle' },
  // Not in `internal`, because installation.ts expects its bundle to be directly in `dist`.
  { ...sourceOf('naru', join('library', 'guard.ts')), out: 'cluster-guard' },
  // Lets the bootstrap check the bundles without loading Node's TypeScript support.
  { ...sourceOf('bundler', 'index.ts'), out: 'internal/bundler' },
  // Internal because pods run it, not users.
  { ...sourceOf('kubelet', join('hello', 'main.ts')), out: 'internal/hello' },
  { ...sourceOf('kubelet', join('volume', 'calls', 'main.ts')), out: 'internal/volume-helper' },
  { ...sourceOf('apiserver', join('server', 'negotiation', 'yaml-worker.ts')), out: 'internal/yaml-worker' },
  { ...sourceOf('ingress', join('basic-auth', 'password-worker.ts')), out: 'internal/password-worker' },
];

/**
 * The package's entry point. It is CommonJS, because Jest loads nothing else by default. The ES module only re-exports it, so that
 * a process that uses both has one `ClusterError`.
 */
export const packageEntry = { ...sourceOf('naru', 'index.ts'), out: 'index' };

/** Libraries that are loaded with `require` at first use. */
export const libraries = ['@grpc/grpc-js', 'protobufjs', 'yaml'].map((name) => ({
  in: name,
  out: `internal/${basename(name)}`,
}));

/** The dashboard's page, which runs in the browser. */
export const pageFiles = [
  { in: 'main.tsx', out: 'page.mjs' },
  { in: 'style.css', out: 'style.css' },
  { in: 'index.html', out: 'index.html' },
  { in: 'icon.svg', out: 'icon.svg' },
];

export const distDirOf = (root: string): string => join(root, 'dist');
export const pageDirOf = (root: string): string => join(distDirOf(root), 'dashboard');

/** The path of a component's bundle under `root`. */
export function bundleOf(root: string, component: string): string {
  return join(distDirOf(root), `${component}.mjs`);
}

/** The path of a program's entry file in the checkout at `root`. */
export function entryOf(root: string, program: string): string {
  return join(root, (programs.find(({ out }) => out === program) ?? sourceOf(program)).in);
}

/** Every file that a build writes for the entry points above. */
export const outputsOf = (root: string): string[] => [
  ...programs.flatMap(({ out }) => [bundleOf(root, out), join(distDirOf(root), 'internal', `${out}.cjs`)]),
  ...[packageEntry, ...modules].map(({ out }) => bundleOf(root, out)),
  ...[packageEntry, ...libraries].map(({ out }) => join(distDirOf(root), `${out}.cjs`)),
  ...pageFiles.map(({ out }) => join(pageDirOf(root), out)),
];
