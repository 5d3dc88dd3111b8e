import t, { type Test } from '@naru/testkit/tap';
import { OrderedDisposal, SyncDisposal } from '../src/async-disposable-stack.ts';

/** What happens, in order, when resources of all kinds are disposed of and two of them fail. */
async function story(
  t: Test,
  Stack: typeof AsyncDisposableStack | typeof OrderedDisposal,
): Promise<readonly unknown[]> {
  const events: unknown[] = [];
  const note = (event: unknown) => async (): Promise<void> => {
    await Promise.resolve();
    events.push(event);
  };
  const fail = (message: string) => (): void => {
    events.push(message);
    throw new Error(message);
  };
  const first = new Stack();
  first.defer(note('deferred'));
  first.use({ [Symbol.dispose]: fail('sync') });
  first.use(null);
  const stack = first.move();
  events.push(first.disposed, stack.disposed);
  events.push(stack.use({ name: 'value', [Symbol.asyncDispose]: note('async') }).name);
  events.push(stack.adopt('adopted', (value) => note(value)()));
  stack.defer(fail('last'));
  await first.disposeAsync();
  await stack.disposeAsync().catch(({ error, suppressed }: SuppressedError) => events.push(error, suppressed));
  await stack.disposeAsync();
  events.push(stack.disposed);
  for (const wrong of [() => stack.defer(note('late')), () => new Stack().use({} as Disposable)])
    t.throws(wrong, Error);
  return events;
}

await t.test('the polyfill behaves like the AsyncDisposableStack of Node 24', async (t) => {
  const events = await story(t, OrderedDisposal);
  t.equal(events.length, 12);
  t.strictSame(events, await story(t, AsyncDisposableStack));
});

await t.test('the synchronous stack disposes as DisposableStack does', async (t) => {
  const trace = (stack: DisposableStack | SyncDisposal): unknown[] => {
    const calls: unknown[] = [];
    stack.use({ [Symbol.dispose]: () => void calls.push('used') });
    stack.use(undefined);
    stack.defer(() => {
      throw new Error('deferred');
    });
    stack.adopt('adopted', (value) => void calls.push(value));
    const moved = stack.move();
    calls.push(stack.disposed, moved.disposed);
    for (const action of [
      () => stack.dispose(),
      () => moved.dispose(),
      () => moved.dispose(),
      () => moved.defer(() => {}),
    ])
      try {
        action();
        calls.push('returned');
      } catch (error) {
        calls.push((error as Error).name);
      }
    return calls;
  };
  t.strictSame(trace(new SyncDisposal()), trace(new DisposableStack()));
});
