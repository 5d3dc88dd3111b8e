import t from '@naru/testkit/tap';
import { defaultPullPolicy } from '../src/image-reference.ts';

const digest = `@sha256:${'0'.repeat(64)}`;

await t.test('only a valid reference to the latest tag is always pulled', async (t) => {
  for (const image of ['nginx', 'nginx:latest', 'Host.example:5000/a/b_c', `nginx:latest${digest}`])
    t.equal(defaultPullPolicy(image), 'Always', image);
  for (const image of ['nginx:1', `nginx${digest}`, '', 'Upper', '/a', 'a'.repeat(64), `${'a-'.repeat(400)}!`])
    t.equal(defaultPullPolicy(image), 'IfNotPresent', image.slice(0, 40));
});
