/** docs/reference/resources.md says what the server serves. `UPDATE=1` writes its table. */
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from '@naru/testkit/tap';
import { parseApiVersion } from '@naru/api';
import { strategies } from '../src/registry/strategies/strategies.ts';
import { ApiFixture, startVirtualStore } from './api-fixture.ts';

interface DiscoveredResource {
  readonly name: string;
  readonly kind: string;
  readonly namespaced: boolean;
  readonly verbs: readonly string[];
}

const file = join(import.meta.dirname, '..', '..', '..', 'docs', 'reference', 'resources.md');
const [begin, end] = ['<!-- resources: begin -->\n', '<!-- resources: end -->\n'] as const;
const stored = ['create', 'delete', 'deletecollection', 'get', 'list', 'patch', 'update', 'watch'];
/** The formatter would pad every row to the width of the longest. */
const head = [
  '<!-- prettier-ignore -->',
  '| API version | Resource | Kind | Scope | Verbs | Subresources | Validation |',
  '| --- | --- | --- | --- | --- | --- | --- |',
];

await using store = await startVirtualStore();
await using api = await ApiFixture.start(store);

async function servedRows(): Promise<string[]> {
  const { body } = await api.request('GET', '/apis');
  const groups = body['groups'] as { versions: { groupVersion: string }[] }[];
  const versions = ['v1', ...groups.flatMap((group) => group.versions.map(({ groupVersion }) => groupVersion))];
  const rows: string[] = [];
  for (const version of versions) {
    const path = version === 'v1' ? '/api/v1' : `/apis/${version}`;
    const answer = await api.request('GET', path);
    const resources = answer.body['resources'] as DiscoveredResource[];
    for (const { name, kind, namespaced, verbs } of resources.filter((each) => !each.name.includes('/'))) {
      const subresources = resources
        .filter((each) => each.name.startsWith(`${name}/`))
        .map((each) => each.name.slice(name.length + 1))
        .toSorted();
      const all = stored.every((verb) => verbs.includes(verb));
      const { group } = parseApiVersion(version);
      const rules = Object.hasOwn(strategies, group === '' ? name : `${name}.${group}`) ? 'own' : 'schema';
      const scope = namespaced ? 'namespaced' : 'cluster';
      const served = all ? 'all' : verbs.toSorted().join(', ');
      rows.push(`| ${[version, name, kind, scope, served, subresources.join(', ') || '-', rules].join(' | ')} |`);
    }
  }
  return rows.toSorted();
}

await t.test('the coverage table matches discovery', async (t) => {
  const rows = [...head, ...(await servedRows())];
  const text = await readFile(file, 'utf8');
  const [from, to] = [text.indexOf(begin) + begin.length, text.indexOf(end)];
  if (process.env['UPDATE'] === '1')
    await writeFile(file, `${text.slice(0, from)}\n${rows.join('\n')}\n\n${text.slice(to)}`);
  const documented = text
    .slice(from, to)
    .split('\n')
    .filter((line) => line !== '');
  t.same(documented, rows);
});
