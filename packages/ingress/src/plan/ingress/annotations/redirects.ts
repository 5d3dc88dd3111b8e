/** Reads the annotations that answer requests with a redirect. */
import type { Redirect } from '../../model/route.ts';
import { isUrlTemplate, URL_VARIABLES } from '../../model/url-template.ts';
import { boolean, matching, type AnnotationReader, type Syntax } from './annotation-reader.ts';

export interface Redirects {
  /** For all paths of the Ingress. */
  readonly all: Redirect | undefined;
  /** For the path `/` of its hosts. */
  readonly root: Redirect | undefined;
  /** Whether its hosts are also reached with or without `www.`. */
  readonly hasWwwAlias: boolean;
}

const url: Syntax<string> = {
  expected: `an HTTP URL whose only variables are ${URL_VARIABLES}`,
  parse: (text) => (/^(?:https?|\$scheme):\/\/./u.test(text) && isUrlTemplate(text) ? text : undefined),
};

function readRedirect(reader: AnnotationReader, name: string, defaultCode: number): Redirect | undefined {
  const location = reader.strictIfSet(name, url);
  if (location === undefined) return undefined;
  const code = reader.optional(`${name}-code`, matching(/^30[0-8]$/u, 'a status from 300 to 308'));
  return { location, statusCode: Number(code ?? defaultCode) };
}

export function readRedirects(reader: AnnotationReader): Redirects {
  const root = reader.optional('app-root', matching(/^\/[!-#%-~]{0,1024}$/u, 'a path without variables')) ?? '/';
  return {
    all: readRedirect(reader, 'temporal-redirect', 302) ?? readRedirect(reader, 'permanent-redirect', 301),
    root: root === '/' ? undefined : { location: `$scheme://$http_host${root}`, statusCode: 302 },
    hasWwwAlias: reader.optional('from-to-www-redirect', boolean) === true,
  };
}
