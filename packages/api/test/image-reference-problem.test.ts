import { imageReferenceProblem } from '@naru/api';
import t from '@naru/testkit/tap';

await t.test("Docker Hub's implicit library/ prefix counts toward the length of a repository name", async (t) => {
  const tooLong = 'repository name must not be more than 255 characters';
  const longest = 'x'.repeat(255 - 'library/'.length);
  for (const host of ['', 'docker.io/', 'index.docker.io/']) {
    t.equal(imageReferenceProblem(`${host}${longest}`), undefined, `the longest name after "${host}"`);
    t.equal(imageReferenceProblem(`${host}${longest}x`), tooLong, `one more character after "${host}"`);
  }
  t.equal(imageReferenceProblem(`registry.example/${longest}x`), undefined, 'other registries have no prefix');
});
