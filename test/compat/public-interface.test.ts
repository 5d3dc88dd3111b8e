// Programs and scripts written against a release (VERSION-interface.json, from make-data.sh) find all that they use.
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { publicInterfaceOf, type PublicInterface } from './public-interface.ts';

const current = await publicInterfaceOf(join(import.meta.dirname, '..', '..'));

/** A list flag accepts all that a string flag did. */
const offers = (present: readonly string[], name: string): boolean =>
  present.includes(name) || present.includes(name.replace(/ string$/u, ' list'));

const records = globSync('*-interface.json', { cwd: import.meta.dirname });
t.not(records.length, 0, 'a release is recorded');

for (const record of records) {
  const version = record.replace('-interface.json', '');
  const released = JSON.parse(readFileSync(join(import.meta.dirname, record), 'utf8')) as Partial<PublicInterface>;
  for (const [part, namesByOwner] of Object.entries(released))
    await t.test(`nothing is removed from the ${part} of ${version}`, (t) => {
      for (const [owner, names] of Object.entries(namesByOwner)) {
        const present = current[part as keyof PublicInterface][owner];
        t.strictSame(present === undefined ? [owner] : names.filter((name) => !offers(present, name)), [], owner);
      }
      t.end();
    });
}
