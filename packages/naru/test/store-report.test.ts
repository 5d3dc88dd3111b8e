import t from '@naru/testkit/tap';
import { StoreReport, type StoreView, type WritesView } from '../src/store/observer/store-view.ts';

/** One letter per member: Leader, Follower or Down. */
function view(states: string, term: number, writes?: WritesView): StoreView {
  const members = states
    .split('')
    .map((each, i) => ({ name: `kv-${i + 1}`, up: each !== 'D', leads: each === 'L', term }));
  return writes === undefined ? { members } : { members, writes };
}

const succeed = (longestGapMs: number): WritesView => ({ state: 'succeed', longestGapMs });

/** The lines after the first one, which describes a healthy store. */
function linesOf(...views: readonly StoreView[]): readonly string[] {
  const report = new StoreReport();
  return [view('LFF', 2), ...views].flatMap((each) => report.next(each) ?? []).slice(1);
}

await t.test('a failover prints its gap once, and the return of the member', async (t) => {
  t.strictSame(
    linesOf(
      view('LFF', 2, succeed(30)),
      view('DFF', 2),
      view('DLF', 3),
      ...[640, 800, 1200].map((ms) => view('DLF', 3, succeed(ms))),
      view('FLF', 3),
      view('FLF', 3, succeed(300)),
    ),
    [
      'the store has no leader · kv-1 is down',
      'kv-2 is the leader (term 3) · kv-1 is down',
      'kv-2 is the leader (term 3) · kv-1 is down · writes succeed, longest gap 0.6 s',
      'kv-2 is the leader (term 3) · 3 of 3 members are up',
    ],
  );
});

await t.test('a store that is only slow prints nothing', async (t) => {
  t.strictSame(linesOf(...[200, 300, 700].map((ms) => view('LFF', 2, succeed(ms))), view('LFF', 2)), []);
});

await t.test('failing writes are reported once, and so is their recovery', async (t) => {
  const fail = (longestGapMs: number): WritesView => ({ state: 'fail', longestGapMs, message: 'no quorum' });
  t.strictSame(linesOf(view('DDF', 2, fail(0)), view('DDF', 2, fail(90)), view('FFL', 3, succeed(9000))), [
    'the store has no leader · kv-1 and kv-2 are down · writes fail: no quorum',
    'kv-3 is the leader (term 3) · 3 of 3 members are up · writes succeed, longest gap 9.0 s',
  ]);
});
