// The licence notices of third-party packages whose code or data the npm package contains.
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { bundledFilesOf } from '@naru/bundler';

/** The API schemas in packages/api/generated are derived from this package's models. */
const SCHEMA_SOURCE = 'node_modules/@kubernetes/client-node';

interface Manifest {
  readonly name: string;
  readonly version: string;
  readonly license?: string;
  readonly author?: string | { readonly name: string };
}

/** @throws Error if the package declares no license */
async function noticeOf(dir: string): Promise<string> {
  const { name, version, license, author } = JSON.parse(await readFile(join(dir, 'package.json'), 'utf8')) as Manifest;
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

/** The notices for the bundles in `root`/dist. */
export async function licenceNotices(root: string): Promise<string> {
  // A colon marks a module that the bundler has replaced with a stub.
  const dirs = bundledFilesOf(root).flatMap(
    (file) => /^(?:[^:]*\/)?node_modules\/(?:@[^/]+\/)?[^/]+(?=\/)/u.exec(file) ?? [],
  );
  const notices = await Promise.all(
    [...new Set([...dirs, SCHEMA_SOURCE])].map(async (dir) => await noticeOf(join(root, dir))),
  );
  const heading =
    'naru contains code or data from the following packages. For its .proto files, see packages/*/proto/README.md.';
  return `${[heading, ...new Set(notices.toSorted())].join(`\n\n${'-'.repeat(80)}\n\n`)}\n`;
}
