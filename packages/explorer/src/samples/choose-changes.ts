/** Tries the possible changes of a sample on the running operator, and keeps those that it can make and undo. */
import {
  customResourceDefinitions,
  formatGroupResource,
  isAlreadyExists,
  isStatusError,
  type KubeObject,
} from '@naru/api';
import { unlessGone } from '@naru/client';
import { findObjects, labelOf, placeOf } from '../steps/objects.ts';
import type { GenerationContext } from '../steps/suite.ts';
import { withoutNumbers } from '../worker/explore/output.ts';
import { errorOf } from '../worker/explore/status.ts';
import {
  changeTypes,
  formatPath,
  overlaps,
  possibleChanges,
  withChanges,
  type Change,
  type Schema,
} from './changes.ts';
import { PAUSE_MS, untilQuiet } from './quiet.ts';
import type { Sample } from './read-samples.ts';
import { patchBetween } from './samples-test.ts';

/** For each wanted change, this many are tried. */
const ATTEMPTS_PER_CHANGE = 3;
/** Every operator logs these now and then. */
const ORDINARY_ERROR = /has been modified|conflict|already exists|not found|: 40[49]$/iu;

/** @throws any error that is not the API server's answer */
const isAccepted = async (request: Promise<unknown>): Promise<boolean> =>
  await request.then(
    () => true,
    (error: unknown) => {
      if (!isStatusError(error)) throw error;
      // The name of a new object is checked last.
      return isAlreadyExists(error);
    },
  );

/** @param usual the operator's errors that no change has caused; those so far are added */
export async function chooseChanges(
  { object }: Sample,
  usual: Set<string>,
  context: GenerationContext,
): Promise<Change[]> {
  const { client, changesMax, patience } = context;
  const { resource, namespace } = await placeOf(object, context);
  const [stored] = await findObjects(object, context);
  const definition = await unlessGone(client.get(customResourceDefinitions, formatGroupResource(resource)));
  const version = definition?.spec.versions.find(({ name }) => name === resource.version);
  if (stored === undefined || version === undefined) return [];
  const options = { namespace, fieldValidation: 'Strict' } as const;

  const update = async (from: readonly Change[], to: readonly Change[], dryRun?: 'All'): Promise<boolean> => {
    const patch = patchBetween(withChanges(object, from), withChanges(object, to));
    return await isAccepted(
      client.patch(resource, stored.metadata.name, 'merge', patch, { ...options, ...(dryRun && { dryRun }) }),
    );
  };
  const isValid = async (changes: readonly Change[]): Promise<boolean> =>
    (await update([], changes, 'All')) &&
    (await isAccepted(
      client.create(resource, withChanges(object, changes) as KubeObject, { ...options, dryRun: 'All' }),
    ));
  const complaints = async (): Promise<ReadonlySet<string>> => {
    await untilQuiet(Math.max(PAUSE_MS, patience.ms - patience.shortMs), context);
    const reported = (await findObjects(object, context)).flatMap((each) => errorOf(each) ?? []);
    const logged = (await context.takeErrors()).filter((each) => !ORDINARY_ERROR.test(each));
    return new Set([...reported, ...logged].map(withoutNumbers));
  };
  for (const each of await complaints()) usual.add(each);

  const possible = possibleChanges(object, stored, (version.schema?.openAPIV3Schema ?? {}) as Schema);
  const chosen: Change[] = [];
  for (const type of changeTypes) {
    const candidates = possible.filter(
      (change) => change.type === type && !chosen.some((each) => overlaps(each, change)),
    );
    for (const change of candidates.slice(0, ATTEMPTS_PER_CHANGE * changesMax)) {
      if (chosen.filter((each) => each.type === type).length === changesMax) break;
      if (chosen.some((each) => overlaps(each, change)) || !(await isValid([...chosen, change]))) continue;
      context.onChange(`${type} ${formatPath(change.path)} of ${labelOf(object)}`);
      if (!(await update([], [change]))) continue;
      const isHandled = (await complaints()).isSubsetOf(usual);
      // The sample is no longer what the other changes start from.
      if (!(await update([change], []))) return chosen;
      // Errors in between belong to neither this change nor the next.
      await complaints();
      if (isHandled) chosen.push(change);
    }
  }
  return chosen;
}
