/** Copies a CA into the webhook configurations, CRDs and APIServices whose annotations ask for it. */
import { keyOf, namespaceOf, type Stored } from '@naru/api';
import { unlessGone } from '@naru/client';
import { callingResources, clientConfigsOf } from '../client-configs.ts';
import type { IssuingContext } from './issuing.ts';
import { GROUP, type Certificate } from './kinds.ts';

export const INJECT_ANNOTATION = `${GROUP}/inject-ca-from`;

/** The CA in base64; undefined if the object asks for none, or it has not been issued. */
async function bundleFor(
  { readSecret }: IssuingContext,
  { metadata }: Stored,
  all: readonly Stored<Certificate>[],
): Promise<string | undefined> {
  const certificate = all.find((each) => keyOf(each) === metadata.annotations?.[INJECT_ANNOTATION]);
  if (certificate?.spec?.secretName !== undefined)
    return (await readSecret(namespaceOf(certificate), certificate.spec.secretName))?.data?.['ca.crt'];
  const [, namespace, name] =
    /^([a-z\d-]+)\/([a-z\d][a-z\d.-]*)$/u.exec(metadata.annotations?.[`${INJECT_ANNOTATION}-secret`] ?? '') ?? [];
  const secret = namespace === undefined || name === undefined ? undefined : await readSecret(namespace, name);
  return secret?.metadata.annotations?.[`${GROUP}/allow-direct-injection`] === 'true'
    ? secret.data?.['ca.crt']
    : undefined;
}

export async function injectAll(context: IssuingContext, all: readonly Stored<Certificate>[]): Promise<void> {
  const { client } = context;
  for (const resource of callingResources)
    // CRDs are large, so only those with an annotation are read whole.
    for (const listed of (await client.list(resource, { metadataOnly: true })).items) {
      const caBundle = await bundleFor(context, listed, all);
      const object = caBundle === undefined ? undefined : await unlessGone(client.get(resource, listed.metadata.name));
      if (caBundle === undefined || object === undefined) continue;
      const outdated = clientConfigsOf(resource, object).filter((each) => each.caBundle !== caBundle);
      for (const each of outdated) each.caBundle = caBundle;
      if (outdated.length > 0) await unlessGone(client.update(resource, object));
    }
}
