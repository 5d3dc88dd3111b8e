/** Finds and reads plain manifests, such as kubebuilder's `config/samples`. */
import { existsSync, statSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { messageOf } from '@naru/component/message-of';
import { MANIFEST_FILE, objectsOf } from '@naru/testing-core/worker';
import type { TestObject } from '../steps/model.ts';
import { labelOf } from '../steps/objects.ts';
import { readMaps } from '../test-files/documents.ts';
import { entriesOf, isDirectory, isUrl, KUSTOMIZATION_FILES, pathFrom } from '../test-files/paths.ts';
import { Problems } from '../test-files/problems.ts';

export interface Sample {
  readonly file: string;
  readonly object: TestObject;
}

const TEST_API_VERSION = /^(?:kuttl\.dev|kudo\.dev|chainsaw\.kyverno\.io)\//u;

const isKustomization = (file: string): boolean => KUSTOMIZATION_FILES.includes(basename(file));

function manifestsAt(path: string): string[] {
  if (!isDirectory(path)) return [path];
  const files = entriesOf(path).filter((each) => !isDirectory(each));
  const kustomization = files.find(isKustomization);
  return kustomization === undefined ? files.filter((each) => MANIFEST_FILE.test(each)) : [kustomization];
}

/** Whether a file or directory that is no test has manifests, and no configuration of kuttl or Chainsaw. */
export function hasSamples(path: string): boolean {
  // Looking into a pipe would use up a kuttl configuration.
  if (statSync(path).isFIFO()) return false;
  const files = manifestsAt(path);
  const documents = files.flatMap((each) => readMaps(each, new Problems()));
  return (
    files.length > 0 &&
    !documents.some(({ apiVersion }) => typeof apiVersion === 'string' && TEST_API_VERSION.test(apiVersion))
  );
}

function filesListedIn(kustomization: string, problems: Problems): string[] {
  const dir = dirname(kustomization);
  const [{ apiVersion: _, kind: __, resources, ...others } = {}] = readMaps(kustomization, problems);
  const listed: unknown[] = [resources ?? []].flat();
  const isFile = (each: unknown): each is string =>
    typeof each === 'string' && !isUrl(each) && existsSync(pathFrom(dir, each)) && !isDirectory(pathFrom(dir, each));
  const [reason] = [
    ...Object.keys(others).map((name) => `it has the field ${name}`),
    ...listed.filter((each) => !isFile(each)).map((each) => `its resource ${JSON.stringify(each)} is not a file`),
  ];
  if (reason === undefined) return listed.filter(isFile).map((each) => pathFrom(dir, each));
  problems.error(kustomization, `${reason}; run \`kubectl kustomize ${dir} > samples.yaml\`, and explore that file`);
  return [];
}

function samplesIn(file: string, problems: Problems): Sample[] {
  try {
    const objects = readMaps(file, problems).flatMap(objectsOf) as TestObject[];
    return objects.map((object) => ({ file, object }));
  } catch (error) {
    problems.error(file, messageOf(error));
    return [];
  }
}

/** The test creates a sample again under the same name, so a `generateName` gets a fixed suffix. */
function named(sample: Sample, index: number): Sample {
  const { generateName = '', ...metadata } = sample.object.metadata ?? {};
  const name = metadata.name || `${generateName}${index + 1}`;
  return { ...sample, object: { ...sample.object, metadata: { ...metadata, name } } };
}

/** A directory with a kustomization has the files that it lists, and any other has all of its own. */
export function readSamples(paths: readonly string[], problems: Problems): Sample[] {
  const { errorCount } = problems;
  const files = paths
    .flatMap(manifestsAt)
    .flatMap((each) => (isKustomization(each) ? filesListedIn(each, problems) : each));
  const samples = [...new Set(files.map((each) => join(each)))].flatMap((file) => samplesIn(file, problems)).map(named);
  const keyOf = ({ object }: Sample): string => `${labelOf(object)} ${object.metadata?.namespace ?? ''}`;
  for (const [first, ...others] of Map.groupBy(samples, keyOf).values())
    for (const { file, object } of others)
      problems.error(file, `${labelOf(object)} is also in ${first?.file}; explore the two one at a time`);
  if (samples.length === 0 && problems.errorCount === errorCount) problems.error(paths.join(', '), 'it has no objects');
  return samples;
}
