// Runs upstream's `e2e.test`. It uses Ginkgo 1 up to Kubernetes 1.24, and Ginkgo 2 after that.
import { existsSync } from 'node:fs';
import { mkdtempDisposable, readFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import { runProgram } from '@naru/testkit';

const TEST_TIMEOUT_MS = 3_600_000;
const CONFORMANCE = '[Conformance]';

export interface Outcome {
  readonly name: string;
  readonly result: 'PASSED' | 'FAILED' | 'SKIPPED';
  readonly output: string;
}

/** An entry of Ginkgo 2's JSON report. */
interface SpecReport {
  readonly ContainerHierarchyTexts: readonly string[] | null;
  readonly LeafNodeType: string;
  readonly LeafNodeText: string;
}

/** These tests race with themselves or with the kubelet (see README.md), so they run when nothing else does. */
export const isRacy = (name: string): boolean =>
  /concurrent watches in same order|lifecycle of Pods and PodStatus/u.test(name);
export const isSerial = (name: string): boolean => /\[(?:Serial|Disruptive)\]/u.test(name);
export const isParallel = (name: string): boolean => !isSerial(name) && !isRacy(name);

const entities: Readonly<Record<string, string>> = { amp: '&', lt: '<', gt: '>' };
const unescapeXml = (text: string): string =>
  text.replaceAll(/&(?:#(\w+)|(\w+));/gu, (whole, code: string | undefined, name: string) =>
    code === undefined ? (entities[name] ?? whole) : String.fromCodePoint(Number(`0${code}`)),
  );

export class E2eProgram {
  readonly #path: string;
  readonly #flags: ReadonlySet<string>;

  private constructor(path: string, flags: ReadonlySet<string>) {
    this.#path = path;
    this.#flags = flags;
  }

  /** @throws Error if the file is not an `e2e.test` */
  static async open(path: string): Promise<E2eProgram> {
    const { stdout, stderr } = await runProgram(path, ['--help'], { allowFailure: true });
    const flags = new Set(stripVTControlCharacters(stdout + stderr).match(/(?<=^ +--?)\w[\w.-]*/gmu));
    if (!flags.has('ginkgo.focus') || !flags.has('kubeconfig')) throw new Error(`${path} is not Kubernetes' e2e.test`);
    return new E2eProgram(path, flags);
  }

  get #hasGinkgo2(): boolean {
    return this.#flags.has('ginkgo.json-report');
  }

  /** The flags of `naru up`. Tests from before 1.24 wait for ServiceAccount token Secrets. */
  get clusterFlags(): readonly string[] {
    return ['--kv=1', '--apiservers=1', '--nodes=2', ...(this.#hasGinkgo2 ? [] : ['--legacy-tokens'])];
  }

  /** The names of the conformance tests, from the report of a dry run. It needs no cluster. */
  async list(): Promise<readonly string[]> {
    await using dir = await mkdtempDisposable(join(tmpdir(), 'naru-conformance-'));
    const report = join(dir.path, this.#hasGinkgo2 ? 'report.json' : 'junit_01.xml');
    const flags = this.#hasGinkgo2
      ? ['--ginkgo.dry-run', `--ginkgo.json-report=${report}`]
      : ['--ginkgo.dryRun', `--report-dir=${dir.path}`];
    await runProgram(this.#path, [...flags, '--provider=skeleton', `--ginkgo.focus=${RegExp.escape(CONFORMANCE)}`]);
    const text = await readFile(report, 'utf8');
    const names = this.#hasGinkgo2
      ? (JSON.parse(text) as readonly { readonly SpecReports: readonly SpecReport[] }[])
          .flatMap(({ SpecReports }) => SpecReports.filter(({ LeafNodeType }) => LeafNodeType === 'It'))
          .map((spec) => [...(spec.ContainerHierarchyTexts ?? []), spec.LeafNodeText].filter(Boolean).join(' '))
      : Array.from(text.matchAll(/<testcase name="([^"]*)"/gu), ([, name = '']) => unescapeXml(name));
    return [...new Set(names.filter((name) => name.includes(CONFORMANCE)))].toSorted();
  }

  /** Runs each test in a process of its own, `concurrency` of them at a time. */
  async run(
    names: readonly string[],
    options: { readonly kubeconfig: string; readonly concurrency?: number | undefined },
    report: (outcome: Outcome) => void,
  ): Promise<void> {
    const pending = names.values();
    const work = async (): Promise<void> => {
      for (const name of pending) report(await this.#runTest(name, options.kubeconfig));
    };
    await Promise.all(Array.from({ length: options.concurrency ?? 1 }, work));
  }

  async #runTest(name: string, kubeconfig: string): Promise<Outcome> {
    // Some tests leave temporary directories behind.
    await using dir = await mkdtempDisposable(join(tmpdir(), 'naru-conformance-'));
    const kubectl = join(dirname(this.#path), 'kubectl');
    const flags = Object.entries({
      provider: 'skeleton',
      kubeconfig,
      'kubectl-path': existsSync(kubectl) ? kubectl : 'kubectl',
      'node-schedulable-timeout': '2m',
      'disable-log-dump': 'true',
      [this.#hasGinkgo2 ? 'ginkgo.no-color' : 'ginkgo.noColor']: 'true',
      'ginkgo.focus': `${RegExp.escape(name)}\\s*$`,
    }).flatMap(([flag, value]) => (this.#flags.has(flag) ? `--${flag}=${value}` : []));
    const env = { ...process.env, TMPDIR: dir.path };
    const options = { env, allowFailure: true, timeoutMs: TEST_TIMEOUT_MS };
    // The test must not outlive an interrupted run.
    const command = ['--pdeathsig=KILL', this.#path, ...flags];
    const { code, stdout, stderr } = await runProgram('setpriv', command, options);
    // A test that skips itself, or a name that matches none, also gives exit status 0.
    const hasPassed = /^SUCCESS! -- [1-9]\d* Passed/mu.test(stdout);
    return { name, result: code === 0 ? (hasPassed ? 'PASSED' : 'SKIPPED') : 'FAILED', output: stderr + stdout };
  }
}
