// The events and statuses of each kind of probe and lifecycle hook, for the kubelet differential test.
import type { Container, PodSpec, Probe } from '@naru/api';
import type { KubeletCase } from './kubelet-case.ts';
import { container, STAY_UNTIL_TERM } from './lifecycle-cases.ts';

type Handler = NonNullable<NonNullable<Container['lifecycle']>['postStart']>;

/** The server's responses, by the path below /cgi-bin. */
const answers = {
  away: String.raw`printf 'Status: 302 Found\r\nLocation: http://127.0.0.2:1/\r\n\r\nmoved'`,
  nowhere: String.raw`printf 'Status: 300 Multiple Choices\r\n\r\nchoose'`,
  loop: String.raw`printf 'Status: 302 Found\r\nLocation: /cgi-bin/loop\r\n\r\n'`,
  broken: String.raw`printf 'Status: 500 Broken\r\n\r\nbroken'`,
  slow: 'sleep 5',
};
const scripts = Object.entries(answers).map(([name, line]) => `cat > ${name} <<'END'\n#!/bin/sh\n${line}\nEND\n`);

/** A sidecar, so that it listens before the probes and hooks of the pod's container run, and after them. */
const server = container(
  `mkdir -p /www/cgi-bin; cd /www/cgi-bin\n${scripts.join('')}chmod +x *; httpd -p 80 -h /www; touch /up; ${STAY_UNTIL_TERM}`,
  {
    name: 'server',
    restartPolicy: 'Always',
    startupProbe: { exec: { command: ['ls', '/up'] }, initialDelaySeconds: 3, periodSeconds: 1, timeoutSeconds: 30 },
  },
);

const http = (answer: keyof typeof answers, more: Partial<Handler['httpGet']> = {}): Handler => ({
  httpGet: { port: 80, path: `/cgi-bin/${answer}`, ...more },
});
const exec = (...command: string[]): Handler => ({ exec: { command } });
const failure = exec('sh', '-c', 'echo out; echo err >&2; exit 1');

const specWith = (handler: Probe, more: Partial<Container>): PodSpec => ({
  terminationGracePeriodSeconds: 30,
  ...(handler.httpGet?.port === 80 ? { initContainers: [server] } : {}),
  containers: [container(STAY_UNTIL_TERM, { env: [{ name: 'A', value: 'a' }], ...more })],
});

function readiness(name: string, probe: Probe, expected: RegExp, reason = 'Unhealthy'): KubeletCase {
  const pod = `probe-${name}`;
  const readinessProbe = { periodSeconds: 2, timeoutSeconds: 20, ...probe };
  const matches = reason === 'Unhealthy' ? 'c, 0 restarts: running' : '"True","type":"Ready"';
  return {
    name: `probe: ${name}`,
    steps: [
      { pod, spec: specWith(probe, { readinessProbe }), until: { matches } },
      { events: pod, reasons: [reason] },
    ],
    expected,
  };
}

function killing(kind: 'liveness' | 'startup'): KubeletCase {
  const pod = `probe-${kind}`;
  const probe = { tcpSocket: { port: 1 }, initialDelaySeconds: 3, failureThreshold: 1 };
  // For a pod's last container, Kubernetes' event does not name the probe.
  const containers = [
    container(STAY_UNTIL_TERM, { [`${kind}Probe`]: probe }),
    container(STAY_UNTIL_TERM, { name: 'd' }),
  ];
  return {
    name: `probe: ${kind}`,
    steps: [
      { pod, spec: { containers }, until: { matches: 'c, 0 restarts: terminated.*d, 0 restarts: running' } },
      { events: pod, reasons: ['Unhealthy', 'Killing'] },
    ],
    expected: new RegExp(`failed ${kind} probe`, 'u'),
  };
}

function postStart(name: string, handler: Handler, matches: string, reasons: readonly string[] = []): KubeletCase {
  const pod = `post-start-${name}`;
  const spec = specWith(handler, { lifecycle: { postStart: handler }, command: ['sleep', '1000'] });
  return {
    name: `hook: ${pod}`,
    steps: [
      { pod, spec: { ...spec, terminationGracePeriodSeconds: 1 }, until: { matches } },
      { events: pod, reasons },
    ],
    expected: new RegExp(matches, 'u'),
  };
}

function preStop(name: string, handler: Handler): KubeletCase {
  const pod = `pre-stop-${name}`;
  return {
    name: `hook: ${pod}`,
    steps: [
      { pod, spec: specWith(handler, { lifecycle: { preStop: handler } }), until: 'runs' },
      { terminate: pod },
      { pod, until: 'ends' },
      { events: pod, reasons: ['FailedPreStopHook', 'Killing'] },
    ],
    expected: /FailedPreStopHook/u,
  };
}

export const probeCases: readonly KubeletCase[] = [
  readiness('exec', exec('sh', '-c', 'seq 100; exit 1'), /failed: 1\\n2/u),
  readiness('exec-absent', exec('absent'), /not found/u),
  readiness('exec-slow', { ...exec('sleep', '5'), timeoutSeconds: 1 }, /timed out/u),
  readiness('exec-variable', exec('sh', '-c', "echo '$(A) $(B)'; exit 1"), /failed: a \$\(B\)/u),
  readiness('http-refused', { httpGet: { port: 1, path: 'a?b=c' } }, /connection refused/u),
  readiness('http-port-name', { httpGet: { port: 'absent' } }, /unknown state/u),
  readiness('http-broken', http('broken'), /statuscode: 500/u),
  readiness('http-slow', { ...http('slow'), timeoutSeconds: 1 }, /Timeout/u),
  readiness('http-loop', http('loop'), /10 redirects/u),
  readiness('https', http('broken', { scheme: 'HTTPS' }), /HTTP response/u),
  readiness('http-away', http('away'), /Response body: moved/u, 'ProbeWarning'),
  readiness('http-nowhere', http('nowhere'), /Response body: choose/u, 'ProbeWarning'),
  readiness('tcp', { tcpSocket: { port: 1 } }, /connection refused/u),
  readiness('grpc', { grpc: { port: 1 }, timeoutSeconds: 1 }, /failed to connect/u),
  killing('liveness'),
  killing('startup'),
  postStart('exec', failure, 'phase Failed', ['FailedPostStartHook', 'Killing']),
  postStart('refused', { httpGet: { port: 1 } }, 'phase Failed', ['FailedPostStartHook']),
  postStart('tcp', { tcpSocket: { port: 1 } }, 'phase Failed', ['FailedPostStartHook']),
  postStart('broken', http('broken'), '"True","type":"Ready"'),
  postStart('https', http('broken', { scheme: 'HTTPS' }), '"True","type":"Ready"'),
  {
    name: 'hook: a container waits after its postStart hook failed',
    steps: [
      {
        pod: 'post-start-waits',
        spec: {
          restartPolicy: 'Always',
          containers: [container('sleep 1000', { lifecycle: { postStart: failure } })],
        },
        until: { matches: 'waiting PostStartHookError' },
      },
    ],
    varying: /\d+ restarts|"restartCount":\d+/gu,
    expected: /PostStartHookError/u,
  },
  preStop('exec', failure),
  preStop('refused', { httpGet: { port: 1 } }),
];
