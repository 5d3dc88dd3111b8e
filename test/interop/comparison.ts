/** Compares naru with upstream, either live or from a recording. Importing a comparison neither fetches nor starts upstream. */
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Test } from '@naru/testkit/tap';
import { formatRecording, parseRecording, type NamedRequest } from './recording.ts';

export type Side = 'ours' | 'upstream';

/** One request and the answers of both sides. */
export interface Exchange<Request, Answer> extends Readonly<Record<Side, Answer>> {
  readonly request: Request;
}

export interface Comparison<Request extends NamedRequest, Answer> {
  /** Names `recordings/NAME.jsonl`, and the test that writes it: `NAME-differential.test.ts`. */
  readonly name: string;
  /** The inputs besides the requests that determine upstream's answers, such as its flags. A change outdates the recording. */
  readonly setup: unknown;
  readonly requests: readonly Request[];
  /** One answer for each request, as JSON data without anything that varies between runs. `log` reports progress. */
  observe(side: Side, requests: readonly Request[], log: (line: string) => void): Promise<readonly Answer[]>;
  /** `isComplete` is false if only some of the requests were sent. */
  check(t: Test, exchanges: readonly Exchange<Request, Answer>[], run: { readonly isComplete: boolean }): void;
}

const pathOf = (name: string): string => join(import.meta.dirname, 'recordings', `${name}.jsonl`);

/** The setup is the first line of a recording, as a request without an answer. */
function withSetup(setup: unknown, requests: readonly NamedRequest[]): NamedRequest[] {
  const first = { name: '(setup)', setup };
  return [first, ...requests];
}

function exchangesOf<Request, Answer>(
  requests: readonly Request[],
  answers: Readonly<Record<Side, readonly unknown[]>>,
): Exchange<Request, Answer>[] {
  const asJson = (answer: unknown): Answer => JSON.parse(JSON.stringify(answer)) as Answer;
  return requests.map((request, i) => ({
    request,
    ours: asJson(answers.ours[i]),
    upstream: asJson(answers.upstream[i]),
  }));
}

/** Compares naru's answers with the recorded ones. @throws Error that names the command to run if the recording is out of date */
export async function replay<Request extends NamedRequest, Answer>(
  t: Test,
  comparison: Comparison<Request, Answer>,
): Promise<void> {
  const { name, setup, requests } = comparison;
  const remedy = `record it again with: npm test -- test/interop/${name}-differential.test.ts`;
  const [, ...upstream] = parseRecording(await readFile(pathOf(name), 'utf8'), withSetup(setup, requests), remedy);
  const ours = await comparison.observe('ours', requests, (line) => t.comment(line));
  comparison.check(t, exchangesOf(requests, { ours, upstream }), { isComplete: true });
}

/** Runs upstream, records its answers, and compares naru's with them. A run of a `selection` leaves the recording as it is. */
export async function compareLive<Request extends NamedRequest, Answer>(
  t: Test,
  comparison: Comparison<Request, Answer>,
  selection?: readonly Request[],
): Promise<void> {
  const requests = selection ?? comparison.requests;
  const observe = async (side: Side): Promise<readonly Answer[]> =>
    await comparison.observe(side, requests, (line) => t.comment(`${side}: ${line}`));
  const upstream = await observe('upstream');
  if (selection === undefined)
    await writeFile(
      pathOf(comparison.name),
      formatRecording(withSetup(comparison.setup, requests), [null, ...upstream]),
    );
  const ours = await observe('ours');
  comparison.check(t, exchangesOf(requests, { ours, upstream }), { isComplete: selection === undefined });
}
