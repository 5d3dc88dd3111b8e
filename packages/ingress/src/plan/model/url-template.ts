/** URLs with nginx variables, as the annotations of ingress-nginx have them. */
import { normalizeHost } from './normal-url.ts';
import { schemeOf, type RequestAttributes } from './route.ts';

type Value = (request: RequestAttributes) => string;

const uri: Value = ({ path, query }) => path + query;

const variables: ReadonlyMap<string, Value> = new Map<string, Value>([
  ['scheme', schemeOf],
  ['pass_access_scheme', schemeOf],
  ['host', ({ host }) => normalizeHost(host)],
  ['http_host', ({ host }) => host],
  ['best_http_host', ({ host }) => host],
  ['request_method', ({ method }) => method],
  ['request_uri', uri],
  ['escaped_request_uri', (request) => encodeURIComponent(uri(request))],
]);

/** For messages. */
export const URL_VARIABLES = '$scheme, $host, $http_host, $request_method, $request_uri and $escaped_request_uri';

const variable = /\$\{?(\w*)\}?/gu;

/** Whether a text has only printable ASCII characters and known variables. */
export const isUrlTemplate = (text: string): boolean =>
  /^[!-~]{1,2048}$/u.test(text) && [...text.matchAll(variable)].every(([, name = '']) => variables.has(name));

export const expandUrl = (template: string, request: RequestAttributes): string =>
  template.replaceAll(variable, (_, name: string) => variables.get(name)?.(request) ?? '');
