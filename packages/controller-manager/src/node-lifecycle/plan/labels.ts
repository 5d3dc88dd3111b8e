import { wellKnownLabels, type Node } from '@naru/api';

/** Maps the beta labels that older manifests select on to their stable equivalents. */
const stableLabelOf: Readonly<Record<string, string>> = {
  [wellKnownLabels.betaOs]: wellKnownLabels.os,
  [wellKnownLabels.betaArch]: wellKnownLabels.arch,
};

/** Returns the beta labels that are missing or differ from the stable ones, or undefined if all are in sync. */
export function planLabels({ metadata }: Node): Readonly<Record<string, string>> | undefined {
  const { labels = {} } = metadata;
  const wrong = Object.entries(stableLabelOf).flatMap(([beta, stable]) => {
    const value = labels[stable];
    return value === undefined || labels[beta] === value ? [] : [[beta, value] as const];
  });
  return wrong.length === 0 ? undefined : Object.fromEntries(wrong);
}
