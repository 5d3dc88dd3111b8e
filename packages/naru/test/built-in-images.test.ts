import { json } from 'node:stream/consumers';
import { Readable } from 'node:stream';
import t from '@naru/testkit/tap';
import { tarEntries } from '../src/base/tar-entries.ts';
import { builtInImages, imageArchitecture } from '../src/host/images/built-in-images.ts';

/** The short IDs. With new ones, every node keeps the old images as untagged ones, and digests in manifests stop working. */
const ids: Readonly<Record<string, readonly string[]>> = {
  amd64: ['pause:1 98de7440458d', 'hello:1 3f5f869915e6', 'hello:2 ce2b17406c9c', 'hello:3 88781fc28f85'],
  arm64: ['pause:1 7c2b5547192c', 'hello:1 385b043fe6be', 'hello:2 aa9da1902a50', 'hello:3 919a6f05a523'],
};

await t.test('the built-in images keep their IDs', async (t) => {
  let images: readonly { readonly Config: string; readonly RepoTags: readonly string[] }[] = [];
  for await (const entry of await tarEntries(Readable.from([await builtInImages()])))
    if (entry.header.name === 'manifest.json') images = (await json(entry as AsyncIterable<Buffer>)) as typeof images;
    else entry.resume();
  t.strictSame(
    images.map(({ Config, RepoTags }) => `${RepoTags.join()} ${Config.slice(-64, -52)}`),
    ids[imageArchitecture()]?.map((each) => `naru.dev/${each}`),
  );
});
