import { imageReferenceProblem } from '@naru/api';
import t from '@naru/testkit/tap';
import { defaultPullPolicy } from '../src/image-reference.ts';

const digest = `@sha256:${'0'.repeat(64)}`;

await t.test('only a valid reference to the latest tag is always pulled', async (t) => {
  for (const image of ['nginx', 'nginx:latest', 'Host.example:5000/a/b_c', `nginx:latest${digest}`])
    t.equal(defaultPullPolicy(image), 'Always', image);
  for (const image of ['nginx:1', `nginx${digest}`, '', 'Upper', '/a', 'a'.repeat(64), `${'a-'.repeat(400)}!`])
    t.equal(defaultPullPolicy(image), 'IfNotPresent', image.slice(0, 40));
});

await t.test("Docker Hub's implicit library/ prefix counts toward the length of a repository name", async (t) => {
  const tooLong = 'repository name must not be more than 255 characters';
  const longest = 'x'.repeat(255 - 'library/'.length);
  for (const host of ['', 'docker.io/', 'index.docker.io/']) {
    t.equal(imageReferenceProblem(`${host}${longest}`), undefined, `the longest name after "${host}"`);
    t.equal(imageReferenceProblem(`${host}${longest}x`), tooLong, `one more character after "${host}"`);
  }
  t.equal(imageReferenceProblem(`registry.example/${longest}x`), undefined, 'other registries have no prefix');
});
