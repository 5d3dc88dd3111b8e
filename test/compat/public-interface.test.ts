// Programs and scripts written against a release (VERSION-interface.json, from make-data.sh) find all that they use.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { isCIdentifier, isEnvVarName, isTooManyRequests, newStatusError } from '@naru/api';
import { releases } from '../../scripts/releases.ts';
import { publicInterfaceOf, type PublicInterface } from './public-interface.ts';

const current = await publicInterfaceOf(join(import.meta.dirname, '..', '..'));

/** A list flag accepts all that a string flag did. */
const offers = (present: readonly string[], name: string): boolean =>
  present.includes(name) || present.includes(name.replace(/ string$/u, ' list'));

for (const { version } of releases) {
  const record = join(import.meta.dirname, `${version}-interface.json`);
  const released = JSON.parse(readFileSync(record, 'utf8')) as Partial<PublicInterface>;
  for (const [part, namesByOwner] of Object.entries(released))
    await t.test(`nothing is removed from the ${part} of ${version}`, (t) => {
      for (const [owner, names] of Object.entries(namesByOwner)) {
        const present = current[part as keyof PublicInterface][owner];
        t.strictSame(present === undefined ? [owner] : names.filter((name) => !offers(present, name)), [], owner);
      }
      t.end();
    });
}

await t.test('exports that only outside programs use behave as released', (t) => {
  t.strictSame([isCIdentifier('my_name'), isEnvVarName('my.env-name')], [[], []]);
  t.match(isCIdentifier('my-name'), [/^a valid C identifier must start with/u]);
  t.match(isEnvVarName('1st'), [/must not start with a digit/u]);
  t.strictSame(isEnvVarName('..a'), ["must not start with '..'"]);
  t.ok(isTooManyRequests(newStatusError('TooManyRequests', 'later')));
  t.notOk(isTooManyRequests(newStatusError('Conflict', 'changed')));
  t.end();
});
