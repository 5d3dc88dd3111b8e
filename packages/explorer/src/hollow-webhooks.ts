/** Finds the webhooks that can never answer, because no command stands in for the pods behind their Service. */
import { deployments, keyOf, selectorFromSet, services } from '@naru/api';
import { unlessGone, type Client } from '@naru/client';
import { calledServices } from './worker/client-configs.ts';

/** @param standIns the Deployments that have a command, as `NAME` or `NAMESPACE/NAME` */
async function whyHollow(client: Client, service: string, standIns: readonly string[]): Promise<string | undefined> {
  const [namespace = '', name = ''] = service.split('/');
  const selector = (await unlessGone(client.get(services, name, { namespace })))?.spec?.selector;
  if (selector === undefined) return undefined;
  const { items } = await client.list(deployments, { namespace });
  const selected = items.filter(({ spec }) => selectorFromSet(selector).matches(spec?.template.metadata?.labels));
  const isServed = selected.some((each) => standIns.includes(keyOf(each)) || standIns.includes(each.metadata.name));
  return selected[0] === undefined || isServed
    ? undefined
    : `the API server calls the Service ${service}, but no command stands in for its Deployment ${keyOf(selected[0])}, whose pods are hollow`;
}

/** One for each such Service that a webhook, a conversion or an APIService names. */
export async function hollowWebhookWarnings(client: Client, standIns: readonly string[]): Promise<string[]> {
  const called = new Set((await calledServices(client)).map(({ namespace, name }) => `${namespace}/${name}`));
  const reasons = await Promise.all(Array.from(called, async (each) => await whyHollow(client, each, standIns)));
  return reasons.filter((each) => each !== undefined);
}

/** Such a request is not worth retrying. */
export class HollowWebhookError extends Error {}

/** @param message the API server's, about a webhook that it could not reach @throws HollowWebhookError */
export async function failIfHollow(
  message: string,
  { client, standIns = [] }: { readonly client: Client; readonly standIns?: readonly string[] | undefined },
): Promise<void> {
  const [, name, namespace] = /https:\/\/([a-z\d-]+)\.([a-z\d-]+)\.svc\b/u.exec(message) ?? [];
  const reason = name && (await whyHollow(client, `${namespace}/${name}`, standIns));
  if (reason) throw new HollowWebhookError(`${reason}; give it one with --command DEPLOYMENT=COMMAND`);
}
