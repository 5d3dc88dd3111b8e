/** What naru's API has beyond the oracle's: the entries of the overlay for a newer Kubernetes version. */
import { definitionNameOf, readDerivedFacts, readOverlays } from '../../scripts/api/facts.ts';

const derived = readDerivedFacts();
const entries = [...readOverlays()]
  .filter(([file]) => file.startsWith('kubernetes-'))
  .flatMap(([, overlay]) => Object.entries(overlay));

/** By OpenAPI definition name. */
export const newerTypes: ReadonlySet<string> = new Set(
  entries.filter(([type]) => !(type in derived)).map(([type]) => definitionNameOf(type)),
);

/** The added, changed and removed fields of the oracle's types, such as `io.k8s.api.batch.v1.JobSpec.scheduling`. */
export const newerFields: ReadonlySet<string> = new Set(
  entries
    .filter(([type]) => type in derived)
    .flatMap(([type, { fields }]) => Object.keys(fields ?? {}).map((field) => `${definitionNameOf(type)}.${field}`)),
);
