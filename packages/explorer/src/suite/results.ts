/** The outcome of `naru explore`, and its reports. Pure. */
import type { ExploreFailure, ExploreReport, Fault } from '@naru/testing-core';
import { describeFailure, describeTotals, describeUnequalSteps } from '../explore/summary.ts';

export interface Finding extends ExploreFailure {
  /** The command line that runs this trial alone. */
  readonly replayCommand: string;
}

export interface Exploration extends Omit<ExploreReport, 'ok' | 'summary'> {
  readonly failures: Finding[];
  readonly unconfirmed: Finding[];
}

export interface TestResult {
  readonly name: string;
  /** `error` means that the test could not be explored, and `skipped` that it has `skip`, or its turn did not come. */
  readonly status: 'passed' | 'failed' | 'error' | 'skipped';
  readonly seconds: number;
  /** The reason for the status, unless the trials give it. */
  readonly message?: string;
  /** What a pass does not show, such as the asserts that rest on a simulated result. */
  readonly warnings?: readonly string[];
  readonly exploration?: Exploration;
}

export const describeFinding = (finding: Finding): string => describeFailure(finding, finding.replayCommand);

export function exitStatusOf(results: readonly TestResult[]): number {
  const has = (status: TestResult['status']): boolean => results.some((each) => each.status === status);
  return has('failed') ? 1 : has('error') ? 2 : 0;
}

export const jsonReport = (tests: readonly TestResult[]): string =>
  `${JSON.stringify({ ok: exitStatusOf(tests) === 0, tests }, undefined, 2)}\n`;

interface Case {
  readonly name: string;
  readonly element?: 'failure' | 'error' | 'skipped' | 'system-out' | undefined;
  readonly text?: string | undefined;
  readonly seconds?: number;
}

/** XML cannot represent most control characters, even as references. */
function escapeXml(text: string): string {
  return text
    .toWellFormed()
    .replaceAll(/[^\t\n\r -\uFFFD\u{10000}-\u{10FFFF}]/gu, '\uFFFD')
    .replaceAll(/[&<>"]/gu, (character) => `&#${character.codePointAt(0)};`);
}

const attributes = (values: Readonly<Record<string, string | number | undefined>>): string =>
  Object.entries(values)
    .map(([name, value]) => (value === undefined ? '' : ` ${name}="${escapeXml(String(value))}"`))
    .join('');

/** The same in every run, so that a CI system can follow a trial. */
const nameOf = ({ type, ...rest }: Fault): string =>
  [type, ...Object.entries(rest).map(([key, value]) => `${key}=${String(value)}`)].join(' ');

function casesOf({ status, seconds, message, exploration }: TestResult): Case[] {
  const element = ({ passed: undefined, failed: 'failure', error: 'error', skipped: 'skipped' } as const)[status];
  if (exploration === undefined) return [{ name: 'without faults', element, text: message, seconds }];
  const { passed, failures, unconfirmed, unequalSteps, notReached } = exploration;
  const unequal = unequalSteps.map(describeUnequalSteps).join('\n');
  return [
    { name: 'without faults', ...(unequal !== '' && { element: 'failure' as const, text: unequal }) },
    ...(message === undefined ? [] : [{ name: 'with faults', element, text: message }]),
    ...failures.map((each): Case => ({ name: nameOf(each.replay), element: 'failure', text: describeFinding(each) })),
    ...unconfirmed.map((each): Case => ({
      name: nameOf(each.replay),
      element: 'system-out',
      text: describeFinding(each),
    })),
    ...passed.map((each) => ({ name: nameOf(each) })),
    // Another shard's report has those trials.
    ...notReached
      .filter(({ reason }) => reason !== 'shard')
      .map(({ replay, reason, detail }): Case => ({
        name: nameOf(replay),
        element: 'skipped',
        text: detail === undefined ? reason : `${reason}: ${detail}`,
      })),
  ];
}

function countsOf(cases: readonly Case[]): Record<string, number> {
  const count = (element: Case['element']): number => cases.filter((each) => each.element === element).length;
  return { tests: cases.length, failures: count('failure'), errors: count('error'), skipped: count('skipped') };
}

function caseXml(classname: string, { name, element, text = '', seconds }: Case): string {
  const start = `    <testcase${attributes({ classname, name, time: seconds })}`;
  if (element === undefined) return `${start}/>`;
  const message = element === 'system-out' ? undefined : text.split('\n')[0];
  return `${start}>\n      <${element}${attributes({ message })}>${escapeXml(text)}</${element}>\n    </testcase>`;
}

/** A `testsuite` for each test, and a `testcase` for each trial. */
export function junitReport(results: readonly TestResult[]): string {
  const suites = results.flatMap((result) => {
    const { name, seconds, exploration } = result;
    const cases = casesOf(result);
    const notes = exploration === undefined ? [] : [...describeTotals(exploration), ...exploration.warnings];
    notes.push(...(result.warnings ?? []));
    return [
      `  <testsuite${attributes({ name, ...countsOf(cases), time: seconds })}>`,
      ...cases.map((each) => caseXml(name, each)),
      ...(notes.length > 0 ? [`    <system-out>${escapeXml(notes.join('\n'))}</system-out>`] : []),
      '  </testsuite>',
    ];
  });
  const root = `<testsuites${attributes({ name: 'naru explore', ...countsOf(results.flatMap(casesOf)) })}>`;
  return ['<?xml version="1.0" encoding="UTF-8"?>', root, ...suites, '</testsuites>', ''].join('\n');
}
