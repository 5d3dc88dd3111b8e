// The licence notices of third-party packages whose code or data the npm package contains.
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Package } from './bundled-packages.ts';

/** @throws Error if the package declares no license */
async function noticeOf({ dir, name, version, license, author }: Package): Promise<string> {
  const files = (await readdir(dir)).filter((file) => /^(?:licen[cs]e|copying|(?:copyright)?notice)/iu.test(file));
  const texts = await Promise.all(
    files.toSorted().map(async (file) => (await readFile(join(dir, file), 'utf8')).trim()),
  );
  if (texts.length === 0) {
    if (license === undefined) throw new Error(`${name} is bundled but declares no license; replace the dependency`);
    const by = typeof author === 'object' ? author.name : author;
    texts.push(
      `The package has no license file. Its package.json states: ${license}${by === undefined ? '' : `, by ${by}`}.`,
    );
  }
  return [`${name} ${version}${license === undefined ? '' : ` (${license})`}`, ...texts].join('\n\n');
}

export async function licenceNotices(packages: readonly Package[]): Promise<string> {
  const notices = await Promise.all(packages.map(noticeOf));
  const heading =
    'naru contains code or data from the following packages, whose sources are on npm under these names and versions. For its .proto files, see packages/*/proto/README.md. The names and types of its API come from Kubernetes (Apache-2.0).';
  return `${[heading, ...notices].join(`\n\n${'-'.repeat(80)}\n\n`)}\n`;
}
