import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import t from '@naru/testkit/tap';
import { bundledPackages, type Package } from '../bundled-packages.ts';
import { licenceNotices } from '../licence-notices.ts';
import { sbomOf } from '../sbom.ts';

const root = await mkdtemp(join(tmpdir(), 'naru-notices-'));
t.teardown(async () => await rm(root, { recursive: true }));
const manifest = (name: string, license?: string): string =>
  JSON.stringify({ name, version: '1.0.0', license, author: 'Ann' });
const files = {
  '@kubernetes/client-node/package.json': manifest('@kubernetes/client-node', 'Apache-2.0'),
  'outer/package.json': manifest('outer', 'MIT'),
  'outer/node_modules/@scope/inner/package.json': manifest('@scope/inner', 'ISC'),
  'outer/node_modules/@scope/inner/LICENSE.md': 'Licence text',
  'outer/node_modules/@scope/inner/NOTICE': 'Notice text',
  '@scope/inner/package.json': manifest('@scope/inner', 'ISC'),
  'unlicensed/package.json': manifest('unlicensed'),
};
for (const [file, text] of Object.entries(files)) {
  const path = join(root, 'node_modules', file);
  await mkdir(dirname(path), { recursive: true });
  await writeFile(path, text);
}

async function packagesOf(inputs: readonly string[]): Promise<readonly Package[]> {
  await mkdir(join(root, 'dist'), { recursive: true });
  await writeFile(
    join(root, 'dist', 'inputs.json'),
    JSON.stringify(Object.fromEntries(inputs.map((each) => [each, 1]))),
  );
  return await bundledPackages(root);
}

const noticesOf = async (inputs: readonly string[]): Promise<string> => await licenceNotices(await packagesOf(inputs));

await t.test('each bundled package is listed once, with its licence and notice files', async (t) => {
  const inner = 'node_modules/outer/node_modules/@scope/inner';
  const text = await noticesOf(['packages/api/src/index.ts', `${inner}/a.js`, `${inner}/lib/b.js`]);
  t.equal(text.split('@scope/inner 1.0.0 (ISC)\n\nLicence text\n\nNotice text').length, 2);
  t.match(text, /@kubernetes\/client-node 1\.0\.0 .*states: Apache-2\.0, by Ann/su);
  t.notMatch(text, 'outer');
});

await t.test('a package without a licence fails the build', async (t) => {
  await t.rejects(noticesOf(['node_modules/unlicensed/index.js']), { message: /unlicensed .* declares no license/u });
});

await t.test('the SBOM lists each bundled version once, with its package URL and licence', async (t) => {
  const copies = ['node_modules/@scope/inner/a.js', 'node_modules/outer/node_modules/@scope/inner/a.js'];
  const sbom = sbomOf({ dir: root, name: 'naru', version: '9.0.0' }, await packagesOf(copies));
  const purls = ['pkg:npm/%40kubernetes/client-node@1.0.0', 'pkg:npm/%40scope/inner@1.0.0'];
  t.match(JSON.parse(sbom), {
    bomFormat: 'CycloneDX',
    metadata: { component: { purl: 'pkg:npm/naru@9.0.0' } },
    components: [{ purl: purls[0] }, { name: '@scope/inner', purl: purls[1], licenses: [{ expression: 'ISC' }] }],
    dependencies: [{ ref: 'pkg:npm/naru@9.0.0', dependsOn: purls }],
  });
});
