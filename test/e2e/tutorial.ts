/** Follows docs/tutorial.md on a cluster of any runtime. */
import { eventually } from '@naru/testkit';
import type { Test } from '@naru/testkit/tap';
import { linesOf, normalizeOutput, stepsOf, type Step } from './manual.ts';
import { quote } from './shell-session.ts';

const TUTORIAL = 'docs/tutorial.md';
const KUBECTL_TOUR = 'A tour with kubectl';

/** Separates a block's output from the shell state that the next block inherits. */
const STATE_MARKER = '--- shell state ---';
/** A block that changes the cluster runs once. Any other is repeated until it shows the output, as the page tells the reader. */
const WRITE = /^create | -X |naru (?:kill|restart) /mu;
const patiently = { deadlineMs: 120_000 };

export interface TutorialOptions {
  /** Runs a shell command in the checkout. @returns its output @throws Error if it fails */
  readonly run: (command: string) => Promise<string>;
  /** Adapts a block to the cluster under test. */
  readonly adapt?: (step: Step) => Step;
}

/** Runs the curl part block by block, and compares each block's output with the page. */
export async function followTutorial(t: Test, { run, adapt = (step) => step }: TutorialOptions): Promise<void> {
  const variables = new Set<string>();
  let state = '';
  const [tour] = await stepsOf(TUTORIAL, KUBECTL_TOUR);
  for (const original of await stepsOf(TUTORIAL)) {
    if (original.script === tour.script) break;
    const step = adapt(original);
    const { script } = step;
    for (const name of script.match(/\b[A-Z]+(?==)/gu) ?? []) variables.add(name);
    const program = [state, script, `echo '${STATE_MARKER}'`, 'declare -f', `declare -p ${[...variables].join(' ')}`];
    const expected = normalizeOutput(step.output);
    const attempt = async (): Promise<string> => {
      const [output = '', next = ''] = (await run(`bash -ec ${quote(program.join('\n'))} 2>&1`)).split(STATE_MARKER);
      state = next;
      return normalizeOutput(output);
    };
    const untilExpected = async (): Promise<string> => {
      const output = await attempt();
      if (output !== expected) throw new Error(`${script}\nprinted:\n${output}\nthe page shows:\n${expected}`);
      return output;
    };
    const output = await (WRITE.test(original.script) ? attempt() : eventually(untilExpected, patiently));
    t.equal(output, expected, script.split('\n', 1).join());
  }
}

/** Repeats a command that depends on something a controller does a moment later. */
export async function untilShown(run: TutorialOptions['run'], command: string, expected: RegExp): Promise<string> {
  return await eventually(async () => {
    const output = await run(command);
    if (!expected.test(output)) throw new Error(`${command}: ${String(expected)} is not in:\n${output}`);
    return output;
  }, patiently);
}

/** What the tour's read-only commands print. The page abridges it. */
const outputs: readonly (readonly [command: RegExp, output: RegExp])[] = [
  [/^curl | wget /u, /^hello from /u],
  [/^kubectl get pods/u, /hello-\S+ +1\/1 +Running/u],
  [/^kubectl get service/u, /LoadBalancer +[\d.]+ +[\d.]+ /u],
  [/^kubectl logs .*hello/u, /\S/u],
  [/^kubectl logs .*logbook/u, /^logbook-\S+ was here$/mu],
  [/^kubectl top/u, /node-1 +\d+m +\d+% +\d+Mi/u],
  [/^kubectl explain/u, /seats/u],
  [/KUBERNETES_SERVICE_HOST/u, /"APIVersions"/u],
];

/** Runs the kubectl tour, and opens the shell that the page has for such pods. `run` must keep exported variables, and return stderr too. */
export async function followTour(
  t: Test,
  run: TutorialOptions['run'],
  pods: 'containers' | 'processes',
): Promise<void> {
  const [inContainer, ...inProcess] = await stepsOf(TUTORIAL, 'A shell in a pod');
  const steps = [...(await stepsOf(TUTORIAL, KUBECTL_TOUR)), ...(pods === 'containers' ? [inContainer] : inProcess)];
  for (const command of steps.flatMap(linesOf)) {
    const [, expected] = outputs.find(([each]) => each.test(command)) ?? [];
    if (expected !== undefined) t.match(await untilShown(run, command, expected), expected, command);
    else if (command.includes(' exec -it '))
      t.match(await run(`echo 'echo $((6 * 7))' | ${command}`), /^42$/mu, command);
    else t.notMatch(await run(command), /^Warning: .*(?:runtime|image)/mu, command);
  }
}
