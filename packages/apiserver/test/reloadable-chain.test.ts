import t from '@naru/testkit/tap';
import type { AuthorizationAttributes, Verdict } from '../src/authorization/authorizer.ts';
import { createAuthorizer } from '../src/authorization/cluster-authorizer.ts';

const attributes = { user: { name: 'joe', groups: [] } } as unknown as AuthorizationAttributes;

/** A webhook authorizer that answers when `answer` is called. */
function newWebhook() {
  const { promise, resolve } = Promise.withResolvers<Verdict>();
  return {
    disposals: 0,
    answer: (decision: Verdict['decision']) => resolve({ decision, reason: '' }),
    authorize: (): Verdict => ({ decision: 'no-opinion', reason: '' }),
    decide: async () => await promise,
    async [Symbol.asyncDispose]() {
      this.disposals++;
      await Promise.resolve();
    },
  };
}

await t.test('a replaced webhook authorizer is disposed of after the requests that started with it', async (t) => {
  const [first, second, next] = [newWebhook(), newWebhook(), newWebhook()];
  const disposals = () => [first, second, next].map((each) => each.disposals);
  const authorizer = createAuthorizer({ modes: [first, second, 'RBAC'] });
  const decision = authorizer.decide?.(attributes);
  authorizer.use([next, 'RBAC']);
  t.same(disposals(), [0, 0, 0]);
  first.answer('no-opinion');
  second.answer('allow');
  t.match(await decision, { decision: 'allow' });
  t.same(disposals(), [1, 1, 0]);
  authorizer.use(['RBAC']);
  t.same(disposals(), [1, 1, 1], 'an idle one is disposed of at once');
});
