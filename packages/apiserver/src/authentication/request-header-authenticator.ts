import type { CertificateAuthority, ClientCertificates } from '@naru/component';
import type { HttpRequest } from '@naru/component/http2';
import { unescapeExtraKey } from './extra-key.ts';
import { decodeHeader } from './header-text.ts';
import type { Authenticator, UserInfo } from './authenticator.ts';

export interface RequestHeaderOptions {
  /** `--requestheader-client-ca-file`. */
  readonly authority: CertificateAuthority;
  /** Allowed common names (`--requestheader-allowed-names`). Empty allows any certificate that the CA signed. */
  readonly allowedNames: readonly string[];
  /** `--requestheader-username-headers`, `-uid-headers`, `-group-headers`, `-extra-headers-prefix`. */
  readonly usernameHeaders: readonly string[];
  readonly uidHeaders: readonly string[];
  readonly groupHeaders: readonly string[];
  readonly extraHeadersPrefix: readonly string[];
}

/** Returns a predicate on lowercase header names that matches the front proxy's identity headers. */
export function identityHeaders(
  options: Omit<RequestHeaderOptions, 'authority' | 'allowedNames'> | undefined,
): (header: string) => boolean {
  if (options === undefined) return () => false;
  const { usernameHeaders, uidHeaders, groupHeaders, extraHeadersPrefix } = options;
  const names = new Set([...usernameHeaders, ...uidHeaders, ...groupHeaders].map((each) => each.toLowerCase()));
  const prefixes = extraHeadersPrefix.map((each) => each.toLowerCase());
  return (header) => names.has(header) || prefixes.some((prefix) => header.startsWith(prefix));
}

/** Takes the user from request headers if the client certificate belongs to a trusted front proxy. */
export class RequestHeaderAuthenticator implements Authenticator {
  readonly #options: RequestHeaderOptions;
  readonly #certificates: ClientCertificates;

  constructor(options: RequestHeaderOptions, certificates: ClientCertificates) {
    this.#options = options;
    this.#certificates = certificates;
  }

  authenticate(request: HttpRequest): Promise<UserInfo | undefined> {
    const { usernameHeaders, uidHeaders, groupHeaders, extraHeadersPrefix } = this.#options;
    const name = firstOf(request, usernameHeaders);
    if (name === '' || !this.#isProxy(request)) return Promise.resolve(undefined);
    const uid = firstOf(request, uidHeaders);
    const extra = new Map<string, string[]>();
    for (const prefix of extraHeadersPrefix) {
      const lower = prefix.toLowerCase();
      for (const [header, values = []] of Object.entries(request.headersDistinct)) {
        if (!header.startsWith(lower)) continue;
        const key = unescapeExtraKey(header.slice(lower.length));
        extra.set(key, [...(extra.get(key) ?? []), ...values.map(decodeHeader)]);
      }
    }
    const groups = groupHeaders.flatMap((each) => request.headersDistinct[each.toLowerCase()] ?? []);
    return Promise.resolve({
      name,
      ...(uid === '' ? {} : { uid }),
      groups: groups.filter((each) => each !== '').map(decodeHeader),
      ...(extra.size === 0 ? {} : { extra: Object.fromEntries(extra) }),
    });
  }

  #isProxy({ socket }: HttpRequest): boolean {
    const client = this.#certificates.of(socket);
    const { authority, allowedNames } = this.#options;
    if (client === undefined || !authority.signed(client.certificate)) return false;
    return allowedNames.length === 0 || allowedNames.includes(client.commonName);
  }
}

function firstOf(request: HttpRequest, names: readonly string[]): string {
  for (const name of names) {
    const [value = ''] = request.headersDistinct[name.toLowerCase()] ?? [];
    if (value !== '') return decodeHeader(value);
  }
  return '';
}
