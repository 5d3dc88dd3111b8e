/** Webhook authorizers as `--authorization-config` configures them. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { silentLogger } from '@naru/component';
import { VirtualClock } from '@naru/testkit';
import t from '@naru/testkit/tap';
import { parseAuthorizationConfig } from '../../src/authorization/authorization-config.ts';
import { WebhookAuthorizer, type WebhookAuthorizerOptions } from '../../src/authorization/webhook-authorizer.ts';
import { attributes } from './attributes.ts';

/** A webhook that rejects every review. */
await using server = createServer((_request, response) => response.writeHead(400).end()).listen(0, '127.0.0.1');
await once(server, 'listening');
const kubeconfig = {
  clusters: [{ name: 'c', cluster: { server: `http://127.0.0.1:${(server.address() as AddressInfo).port}` } }],
  users: [{ name: 'u', user: {} }],
  contexts: [{ name: 'x', context: { cluster: 'c', user: 'u' } }],
  'current-context': 'x',
};
const kubeConfigFile = join(t.testdir({ kubeconfig: JSON.stringify(kubeconfig) }), 'kubeconfig');

async function parseWebhook(fields: object): Promise<WebhookAuthorizerOptions> {
  const webhook = {
    timeout: '3s',
    subjectAccessReviewVersion: 'v1',
    matchConditionSubjectAccessReviewVersion: 'v1',
    failurePolicy: 'Deny',
    connectionInfo: { type: 'KubeConfigFile', kubeConfigFile },
    ...fields,
  };
  const [options] = await parseAuthorizationConfig(
    JSON.stringify({
      apiVersion: 'apiserver.config.k8s.io/v1',
      kind: 'AuthorizationConfiguration',
      authorizers: [{ type: 'Webhook', name: 'w', webhook }],
    }),
  );
  return options as WebhookAuthorizerOptions;
}

await t.test('by default, allowed requests are cached for 5 minutes and others for 30 seconds', async (t) => {
  for (const [fields, authorizedTtlMs, unauthorizedTtlMs] of [
    [{}, 300_000, 30_000],
    [{ authorizedTTL: '0s', unauthorizedTTL: '0s' }, 300_000, 30_000],
    [{ authorizedTTL: '1m', unauthorizedTTL: '2s' }, 60_000, 2000],
    [{ cacheAuthorizedRequests: false }, 0, 30_000],
    [{ cacheUnauthorizedRequests: false }, 300_000, 0],
  ] as const)
    t.match(await parseWebhook(fields), { authorizedTtlMs, unauthorizedTtlMs }, JSON.stringify(fields));
});

await t.test('an invalid timeout or match condition is reported with its field path', async (t) => {
  for (const [fields, message] of [
    [{ timeout: '31s' }, /authorizers\[0\]\.webhook\.timeout: Invalid value: must be > 0s and <= 30s$/u],
    [
      { matchConditions: [{ expression: 'request.user ==' }] },
      /authorizers\[0\]\.webhook\.matchConditions\[0\]\.expression: Invalid value: "request\.user ==": /u,
    ],
  ] as const)
    await t.rejects(parseWebhook(fields), { message }, JSON.stringify(fields));
});

await t.test(
  'if a match condition or the call fails, the failure policy decides and the cause is logged',
  async (t) => {
    const failing = [{ expression: "request.extra['team'][0] == 'a'" }];
    for (const [matchConditions, error, warning] of [
      [failing, /no such key: team/u, 'failed to evaluate a match condition of the authorization webhook'],
      [[], /400/u, 'failed to call the authorization webhook'],
    ] as const)
      for (const [failurePolicy, decision] of [
        ['Deny', 'deny'],
        ['NoOpinion', 'no-opinion'],
      ] as const) {
        const logger = silentLogger();
        const warnings = t.capture(logger, 'warn');
        const options = await parseWebhook({ failurePolicy, matchConditions });
        await using authorizer = new WebhookAuthorizer(options, { clock: new VirtualClock(), logger });
        t.match(await authorizer.decide(attributes()), { decision, error }, failurePolicy);
        t.same(
          warnings().map(({ args }) => args.at(-1)),
          [warning],
        );
      }
  },
);
