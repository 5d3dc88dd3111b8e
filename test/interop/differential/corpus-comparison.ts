/** naru's API server must answer the corpus as kube-apiserver 1.34 does, except for the listed differences. */
import { writeFileSync } from 'node:fs';
import type { Test } from '@naru/testkit/tap';
import type { Comparison, Exchange, Side } from '../comparison.ts';
import { ApiserverUnderTest, upstreamSetup } from './apiserver-under-test.ts';
import { compareAnswers, type Difference } from './compare.ts';
import { corpus } from './corpus.ts';
import { explains, placeOf } from './known-difference.ts';
import { knownDifferences } from './known-differences.ts';
import { Masks } from './masks.ts';
import type { Answer, CorpusRequest, Encoding } from './request.ts';
import { protobufDifferences, singleDifferences } from './single-differences-data.ts';

const SHOWN_MAX = 40;
const PROGRESS_REQUESTS = 1000;

type Answers = Readonly<Partial<Record<Encoding, Answer>>>;

/** Removes the places that vary between runs of one server. */
function withoutVaryingPlaces(request: string, answer: Answer): Answer {
  const rules = knownDifferences.filter((rule) => rule.sometimes === true && rule.request?.test(request) === true);
  const prune = (at: string, value: unknown): unknown => {
    if (rules.some((rule) => rule.at.test(at))) return undefined;
    if (typeof value !== 'object' || value === null) return value;
    if (Array.isArray(value)) return value.map((each, i) => prune(`${at}[${i}]`, each));
    return Object.fromEntries(Object.entries(value).map(([key, each]) => [key, prune(`${at}.${key}`, each)]));
  };
  return rules.length === 0 ? answer : { ...answer, body: prune('body', answer.body) };
}

async function answersOf(
  side: Side,
  encoding: Encoding,
  requests: readonly CorpusRequest[],
  log: (line: string) => void,
): Promise<Answers[]> {
  await using server = await ApiserverUnderTest.start(side);
  const masks = new Masks();
  const answers: Answers[] = [];
  for (const request of requests) {
    const answer = masks.mask(await server.ask({ encoding, ...request }));
    answers.push({ [encoding]: withoutVaryingPlaces(request.name, answer) });
    if (answers.length % PROGRESS_REQUESTS === 0) log(`${answers.length} requests in ${encoding}`);
  }
  return answers;
}

/** Fails on an unlisted difference, and on a listed one that no longer occurs. @returns all differences */
function checkEncoding(
  t: Test,
  encoding: Encoding,
  exchanges: readonly Exchange<CorpusRequest, Answers>[],
  { isComplete }: { readonly isComplete: boolean },
): Difference[] {
  const differences = exchanges.flatMap(({ request, ours, upstream }) =>
    compareAnswers(request.name, { ours: ours[encoding] as Answer, upstream: upstream[encoding] as Answer }),
  );
  const listed = encoding === 'json' ? singleDifferences : singleDifferences.union(protobufDifferences);
  const single = differences.filter((each) => !knownDifferences.some((rule) => explains(rule, each)));
  const unlisted = single.filter((each) => !listed.has(placeOf(each)));
  t.same(unlisted.slice(0, SHOWN_MAX), [], `${encoding}: ${unlisted.length} unlisted differences`);

  const sent = new Set(exchanges.map(({ request }) => request.name));
  const wasSent = (place: string): boolean => isComplete || sent.has(place.slice(0, place.lastIndexOf(' @ ')));
  const vanished = [...listed.difference(new Set(single.map(placeOf)))].filter(wasSent);
  t.same(vanished, [], `${encoding}: every individually listed difference still occurs`);
  // Only the whole corpus in JSON exercises every rule.
  if (isComplete && encoding === 'json') {
    const unused = knownDifferences
      .filter((rule) => rule.sometimes !== true && !differences.some((each) => explains(rule, each)))
      .map(({ reason }) => reason);
    t.same(unused, [], 'every rule explains a difference');
  }
  return differences.map((each) => ({ encoding, ...each }));
}

/** Sends the corpus once in each of the encodings, to separate servers. The recording needs both. */
export function corpusComparison(encodings: readonly Encoding[]): Comparison<CorpusRequest, Answers> {
  return {
    name: 'apiserver',
    setup: upstreamSetup,
    requests: corpus,
    async observe(side, requests, log) {
      const runs = await Promise.all(encodings.map(async (encoding) => await answersOf(side, encoding, requests, log)));
      return requests.map((_, i) => runs.reduce<Answers>((all, run) => ({ ...all, ...run[i] }), {}));
    },
    check(t, exchanges, run) {
      t.ok(corpus.length >= 500, `${corpus.length} requests`);
      const differences = encodings.flatMap((encoding) => checkEncoding(t, encoding, exchanges, run));
      const file = process.env['DIFFERENCES'];
      if (file !== undefined) writeFileSync(file, differences.map((each) => `${JSON.stringify(each)}\n`).join(''));
    },
  };
}
