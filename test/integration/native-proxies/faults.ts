// Generated misbehavior of pods and clients, through the built-in proxy alone and with nginx or HAProxy in front.
import { once } from 'node:events';
import { createServer } from 'node:http';
import { setTimeout } from 'node:timers/promises';
import { connect } from 'node:tls';
import { eventually, freePort, settle } from '@naru/testkit';
import t, { type Test } from '@naru/testkit/tap';
import { propertyRuns } from '@naru/testkit/scale';
import fc from 'fast-check';
import { IngressFixture, nginx, rule } from '../../../packages/ingress/test/ingress-fixture.ts';
import { openConnection, type Message, type Outcome, type Protocol } from './client-connection.ts';
import { FaultyPods, points, receipt, type PodScript, type Visit } from './faulty-pod.ts';
import { proxy } from './observed-ingress.ts';

const HUNG_MS = 50_000;
const { seed, numRuns: runs } = propertyRuns(15);

interface Question {
  readonly protocol: Protocol;
  readonly method: string;
  readonly bytes?: number;
  readonly isSized?: boolean;
  /** Whether the request is the first of its connection. */
  readonly isFirst?: boolean;
  readonly passesThrough?: boolean;
}

interface Scenario extends Question {
  readonly pod: PodScript;
}

const pods = new FaultyPods();
await using native = await IngressFixture.start();
await using builtIn = await IngressFixture.start({ nativeProxy: undefined });
const ports = await Array.fromAsync({ length: 3 }, async () => await native.listen(pods.newServer()));
for (const fixture of [native, builtIn]) {
  await fixture.service('web', ports);
  for (const [name, access] of Object.entries({ native: {}, passed: { 'allowlist-source-range': '127.0.0.1' } })) {
    const impatient = { ...access, 'proxy-read-timeout': '1', 'proxy-send-timeout': '1' };
    for (const [host, annotations] of Object.entries({ [name]: access, [`${name}-impatient`]: impatient }))
      await fixture.apply(host, { rules: [rule(host, { '/': 'web' })] }, nginx(annotations));
  }
  await fixture.ingress.configured();
}

const probe = connect(native.ingress.httpsPort, '127.0.0.1', {
  rejectUnauthorized: false,
  ALPNProtocols: ['h2', 'http/1.1'],
});
await once(probe, 'secureConnect');
const prefersHttp2 = probe.alpnProtocol === 'h2';
probe.destroy();

const messageOf = ({ method, bytes = 0, isSized, passesThrough }: Question, { path }: Visit, suffix = ''): Message => ({
  host: `${passesThrough ? 'passed' : 'native'}${suffix}`,
  method,
  path,
  headers: isSized && bytes > 0 ? [['content-length', String(bytes)]] : [],
  body: 'x'.repeat(bytes) || undefined,
});

/** Sends a request, and repeats it on a new connection if a browser would. */
async function ask(fixture: IngressFixture, scenario: Scenario, visit: Visit, mayRetry = true): Promise<Outcome> {
  const { protocol, isFirst, pod } = scenario;
  using connection = openConnection(fixture.ingress, protocol);
  // This also leaves an idle connection to each pod.
  for (const _ of isFirst ? [] : ports)
    await connection.send(messageOf({ ...scenario, method: 'GET', bytes: 0 }, pods.expect())).outcome;
  const stalls = pod.fault?.action === 'stall';
  const call = connection.send(messageOf(scenario, visit, stalls ? '-impatient' : ''));
  // A stall lasts until the test advances the clock.
  const deadline = stalls ? [] : [setTimeout(HUNG_MS, 'hung' as const, { ref: false })];
  const outcome = await Promise.race([call.outcome, ...deadline]);
  return outcome === 'refused' && mayRetry ? await ask(fixture, { ...scenario, isFirst: true }, visit, false) : outcome;
}

/** The differences that the manual lists. */
function isKnown({ protocol, method, passesThrough, pod: { fault, isChunked } }: Scenario, outcome: Outcome): boolean {
  if (proxy.name !== 'haproxy' || fault === undefined) return false;
  if (outcome === 'refused' || outcome === 'cut') return method === 'GET' && !passesThrough && fault.action !== 'stall';
  return (
    outcome !== 'hung' && protocol === 'HTTP/2' && !prefersHttp2 && isChunked === true && points.indexOf(fault.at) > 1
  );
}

function compare(t: Test, scenario: Scenario, visits: readonly Visit[], outcomes: readonly Outcome[]): void {
  const { method, bytes = 0, pod } = scenario;
  const name = JSON.stringify(scenario);
  const isRepeatable = bytes === 0 && ['GET', 'PUT', 'DELETE'].includes(method) && pod.fault !== undefined;
  if (!isRepeatable)
    t.ok(
      visits.every(({ requests }) => requests.length <= 1),
      `at most once: ${name}`,
    );
  const [actual = 'cut', expected = 'cut'] = outcomes;
  if (pod.fault === undefined) {
    const answer = { status: 200, body: receipt(bytes), upgrade: undefined };
    t.strictSame(outcomes, [answer, answer], name);
    return;
  }
  // Once the pod has sent a head, timing decides whether a proxy has forwarded it when it notices the failure.
  const hasHead = points.indexOf(pod.fault.at) > 1;
  const summary = (each: Outcome): unknown =>
    typeof each === 'string' ? each : hasHead && each.status >= 502 ? 'cut' : each.status;
  t.equal(summary(expected), hasHead ? 'cut' : pod.fault.action === 'stall' ? 504 : 502, `built-in: ${name}`);
  if (!isKnown(scenario, actual)) t.equal(summary(actual), summary(expected), name);
}

function begin(t: Test, scenario: Scenario) {
  const visits = [pods.expect(scenario.pod), pods.expect(scenario.pod)] as const;
  const outcomes = Promise.all([ask(native, scenario, visits[0]), ask(builtIn, scenario, visits[1])]);
  return { visits, compared: outcomes.then((all) => compare(t, scenario, visits, all)) };
}

const question: fc.Arbitrary<Question> = fc
  .record({
    protocol: fc.constantFrom('HTTP/1.1', 'HTTP/2'),
    method: fc.constantFrom('GET', 'GET', 'GET', 'POST', 'POST', 'PATCH', 'PUT', 'DELETE', 'MOVE'),
    bytes: fc.constantFrom(0, 10, 9000, 90_000, 1_000_000),
    isSized: fc.boolean(),
    isFirst: fc.boolean(),
    passesThrough: fc.constantFrom(false, false, true),
  })
  .map((each) => (each.method === 'GET' ? { ...each, bytes: 0 } : each))
  .filter(({ protocol, bytes }) => protocol === 'HTTP/1.1' || bytes <= 9000);

/** The manual lists these limits of the stock proxies. */
function withinLimits({ pod, ...each }: Scenario): Scenario {
  const stopsUpload = proxy.name === 'nginx' && (each.bytes ?? 0) > 9000 && pod.fault === undefined;
  return {
    ...each,
    pod: {
      ...pod,
      interim: each.passesThrough ? pod.interim : undefined,
      isEarly: pod.isEarly === true && !stopsUpload,
    },
  };
}

function scenarios(numRuns: number, ...actions: NonNullable<PodScript['fault']>['action'][]): Scenario[] {
  const script = fc.record({
    isEarly: fc.boolean(),
    interim: fc.constantFrom(undefined, undefined, undefined, 100, 102, 103),
    offersUpgrade: fc.boolean(),
    isChunked: fc.boolean(),
    fault:
      actions.length === 0
        ? fc.constant(undefined)
        : fc.record({ at: fc.constantFrom(...points), action: fc.constantFrom(...actions) }),
  });
  return fc.sample(fc.tuple(question, script), { seed, numRuns }).map(([each, pod]) => withinLimits({ ...each, pod }));
}

await t.test('a request that a pod has read and not answered is not repeated', async (t) => {
  const pod = { fault: { at: 'before head', action: 'close' } } as const;
  for (const protocol of ['HTTP/1.1', 'HTTP/2'] as const)
    for (const method of ['POST', 'PUT', 'MOVE'])
      await begin(t, { protocol, method, bytes: 1, isSized: true, pod }).compared;
});

await t.test('an upload is not repeated if the pod fails after the head of its response', async (t) => {
  const pod = { isEarly: true, fault: { at: 'after head', action: 'close' } } as const;
  for (let i = 0; i < runs; i++)
    await begin(t, { protocol: 'HTTP/1.1', method: 'POST', bytes: 1_000_000, pod }).compared;
});

await t.test('interim responses, offers of an upgrade and responses during an upload are forwarded', async (t) => {
  const examples: Scenario[] = [
    { protocol: 'HTTP/2', method: 'GET', pod: { offersUpgrade: true } },
    { protocol: 'HTTP/2', method: 'GET', passesThrough: true, pod: { interim: 103 } },
    withinLimits({ protocol: 'HTTP/1.1', method: 'PUT', bytes: 20_000_000, isSized: true, pod: { isEarly: true } }),
  ];
  for (const each of [...examples, ...scenarios(2 * runs)]) await begin(t, each).compared;
});

await t.test('a pod that closes or resets its connection fails the request visibly', async (t) => {
  const pod = { isChunked: true, fault: { at: 'between chunks', action: 'close' } } as const;
  for (const each of [{ protocol: 'HTTP/2', method: 'GET', pod } as const, ...scenarios(4 * runs, 'close', 'reset')])
    await begin(t, each).compared;
});

await t.test('a pod that stalls fails the request after the timeout', async (t) => {
  const pending = new Set<unknown>();
  for (const scenario of scenarios(runs, 'stall')) {
    const { visits, compared } = begin(t, scenario);
    pending.add(compared);
    void compared.then(() => pending.delete(compared));
    await eventually(() => visits.every(({ hasFailed, requests }) => hasFailed && requests[0]?.complete));
  }
  await eventually(async () => {
    for (const { clock } of [native, builtIn]) await clock.advance(250);
    return pending.size === 0;
  });
});

await t.test('a client that stalls holds up no other, and one that leaves cancels its request', async (t) => {
  const fault = fc.record({
    at: fc.constantFrom('in upload', 'before head', 'in body'),
    action: fc.constantFrom('close', 'reset'),
  });
  for (const [given, { at, action }] of fc.sample(fc.tuple(question, fault), { seed, numRuns: runs }))
    for (const fixture of [builtIn, native]) {
      const isUpload = at === 'in upload';
      const each = isUpload ? { ...given, method: 'POST', bytes: 90_000 } : given;
      const visit = pods.expect(isUpload ? {} : { fault: { at, action: 'stall' } });
      const name = JSON.stringify({ ...each, at, action, isBuiltIn: fixture === builtIn });
      using connection = openConnection(fixture.ingress, each.protocol);
      const call = connection.send({ ...messageOf(each, visit), ...(isUpload && { body: null }) });
      await eventually(() => (isUpload ? visit.requests.length > 0 : visit.hasFailed));
      const neighbor = { protocol: each.protocol, method: 'GET', isFirst: true, pod: {} };
      t.match(await ask(fixture, neighbor, pods.expect()), { status: 200 }, name);
      if (action === 'reset') call.reset();
      else connection[Symbol.dispose]();
      await t.resolves(
        eventually(() => visit.requests.every(({ socket }) => socket.destroyed)),
        name,
      );
      t.strictSame(
        visit.requests.map(({ complete }) => complete),
        [!isUpload],
        name,
      );
    }
});

await t.test('an HTTP/2 request may have 60 kB of cookies', async (t) => {
  using connection = openConnection(native.ingress, 'HTTP/2');
  for (const count of [1, 15])
    for (const host of ['native', 'passed']) {
      const cookie = Array.from({ length: count }, (_, i) => `c${i}=${'x'.repeat(60_000 / count)}`);
      const headers = cookie.map((each) => ['cookie', each] as const);
      const { path, requests } = pods.expect();
      t.match(await connection.send({ host, method: 'GET', path, headers }).outcome, { status: 200 });
      t.ok(requests[0]?.headers.cookie === cookie.join('; '));
    }
});

await t.test('with two of three pods dead, no request fails, and a pod that returns is used again', async (t) => {
  const dead = [await freePort(), await freePort()] as const;
  await native.service('crashed', [dead[0], await native.echo('crashed')]);
  await native.apply('crashed', { rules: [rule('crashed', { '/': 'crashed' })] });
  await native.ingress.configured();
  await native.endpoint('crashed', dead[1]);
  await settle();
  const answers = await Promise.all(
    Array.from(
      { length: 100 },
      async (_, i) =>
        await native.get('crashed', '/', {
          method: ['GET', 'POST', 'PUT'][i % 3] ?? '',
          ...(i % 3 > 0 && { body: 'x' }),
        }),
    ),
  );
  t.strictSame([...new Set(answers.map(({ status }) => status))], [200]);
  for (const port of dead) {
    await using pod = createServer((_, response) => response.setHeader('connection', 'close').end('back'));
    await once(pod.listen(port, '127.0.0.1'), 'listening');
    await eventually(async () => (await native.get('crashed')).body === 'back');
  }
});
