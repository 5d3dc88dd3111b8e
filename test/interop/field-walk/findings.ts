/** Compares the outcomes of probes. Two refusals are equal, whatever their messages. */
import { compareAnswers } from '../differential/compare.ts';
import type { Answer, CorpusRequest } from '../differential/request.ts';
import { deviations, versionDifferences } from './version-differences-data.ts';

const TEXT_LENGTH_MAX = 200;

const show = (value: unknown): string =>
  (JSON.stringify(value) ?? 'absent').replaceAll(/a{64,}/gu, 'a…').slice(0, TEXT_LENGTH_MAX);

function differences(ours: Answer, upstream: Answer): string[] {
  if (ours.status === 500 && upstream.status !== 500) return [`naru fails: ${show(ours.body)}`];
  if (ours.status === 200 && upstream.status !== 200) return [`only upstream refuses: ${show(upstream.body)}`];
  if (ours.status !== 200) return upstream.status === 200 ? [`only naru refuses: ${show(ours.body)}`] : [];
  return compareAnswers('', { ours, upstream }).map(
    (each) => `stored ${each.at.slice('body.'.length)}: naru ${show(each.ours)}, upstream ${show(each.upstream)}`,
  );
}

/** One line for each difference that is not listed: `PROBE => DIFFERENCE`. */
export function findingsOf(
  probes: readonly CorpusRequest[],
  outcomes: { readonly ours: readonly Answer[]; readonly upstream: readonly Answer[] },
): string[] {
  return probes
    .flatMap(({ name }, i) => {
      const [ours, upstream] = [outcomes.ours[i], outcomes.upstream[i]];
      if (ours === undefined || upstream === undefined) return [`${name} => no response`];
      return differences(ours, upstream).map((each) => `${name} => ${each}`);
    })
    .filter((line) => ![...versionDifferences, ...deviations].some(({ finding }) => finding.test(line)));
}
