/** Runs the curl part of docs/tutorial.md block by block, and compares each block's output with the page. */
import { eventually } from '@naru/testkit';
import type { Test } from '@naru/testkit/tap';
import { normalizeOutput, stepsOf, type Step } from './manual.ts';
import { quote } from './shell-session.ts';

export const TUTORIAL = 'docs/tutorial.md';
/** The heading of the last section with commands. Its output is abridged, so long/tour.test.ts runs it with checks of its own. */
export const KUBECTL_TOUR = 'A tour with kubectl';

/** Separates a block's output from the shell state that the next block inherits. */
const STATE_MARKER = '--- shell state ---';
/** A block that changes the cluster runs once. Any other is repeated until it shows the output, as the page tells the reader. */
const WRITE = /^create | -X |naru (?:kill|restart) /mu;
const patiently = { deadlineMs: 120_000 };

export interface TutorialOptions {
  /** Runs a shell command in the checkout. @returns its output @throws Error if it fails */
  readonly run: (command: string) => Promise<string>;
  /** Adapts a block to the cluster under test. @returns undefined for a block that does not apply to it */
  readonly adapt?: (step: Step) => Step | undefined;
}

export async function followTutorial(t: Test, { run, adapt = (step) => step }: TutorialOptions): Promise<void> {
  const variables = new Set<string>();
  let state = '';
  const tour = await stepsOf(TUTORIAL, KUBECTL_TOUR);
  for (const original of (await stepsOf(TUTORIAL)).slice(0, -tour.length)) {
    const step = adapt(original);
    if (step === undefined) continue;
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
