import { wellKnownLabels, type Node } from '@naru/api';

/** Labels that older manifests choose nodes by, and those that they say the same as. */
const stableLabelOf: Readonly<Record<string, string>> = {
  [wellKnownLabels.betaOs]: wellKnownLabels.os,
  [wellKnownLabels.betaArch]: wellKnownLabels.arch,
};

/** Labels that the node lacks or has wrong; undefined: none. */
export function planLabels({ metadata }: Node): Readonly<Record<string, string>> | undefined {
  const { labels = {} } = metadata;
  const wrong = Object.entries(stableLabelOf).flatMap(([beta, stable]) => {
    const value = labels[stable];
    return value === undefined || labels[beta] === value ? [] : [[beta, value] as const];
  });
  return wrong.length === 0 ? undefined : Object.fromEntries(wrong);
}
