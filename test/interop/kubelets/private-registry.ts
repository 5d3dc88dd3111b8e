// A registry that serves one image, without its command, under every name. Repositories below private/ need basic authentication.
//
//   private-registry.ts ADDRESS:PORT OCI-LAYOUT USER:PASSWORD
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';

interface Descriptor {
  readonly mediaType: string;
  readonly digest: string;
}

const [address = '', layout = '', credentials = ''] = process.argv.slice(2);
const generated = new Map<string, Buffer>();
const blob = (digest: string): Buffer =>
  generated.get(digest) ?? readFileSync(join(layout, 'blobs', digest.replace(':', '/')));
const parse = (data: Buffer): unknown => JSON.parse(data.toString());

function store(value: object): { readonly digest: string; readonly size: number } {
  const data = Buffer.from(JSON.stringify(value));
  const digest = `sha256:${createHash('sha256').update(data).digest('hex')}`;
  generated.set(digest, data);
  return { digest, size: data.length };
}

const index = parse(readFileSync(join(layout, 'index.json'))) as { readonly manifests: readonly [Descriptor] };
const [{ digest: original, mediaType }] = index.manifests;
const manifest = parse(blob(original)) as { readonly config: Descriptor };

/** Each repository has its own image ID, and names itself in $REPOSITORY. */
function manifestOf(repository: string): string {
  const config = { Env: ['PATH=/bin', `REPOSITORY=${repository}`] };
  const image = { ...(parse(blob(manifest.config.digest)) as object), config };
  return store({ ...manifest, config: { ...manifest.config, ...store(image) } }).digest;
}

const { hostname, port } = new URL(`http://${address}`);
createServer(({ url = '', method, headers }, response) => {
  const [, repository = '', kind, reference = ''] = /^\/v2\/(.+)\/(manifests|blobs)\/([^?]+)/u.exec(url) ?? [];
  if (kind === undefined) response.end('{}');
  else if (repository.startsWith('private/') && headers.authorization !== `Basic ${btoa(credentials)}`)
    response.writeHead(401, { 'www-authenticate': 'Basic realm="test"' }).end();
  else {
    const digest = kind === 'manifests' ? manifestOf(repository) : reference;
    const data = blob(digest);
    const type = kind === 'manifests' ? mediaType : 'application/octet-stream';
    response.writeHead(200, { 'content-type': type, 'content-length': data.length, 'docker-content-digest': digest });
    response.end(method === 'HEAD' ? undefined : data);
  }
}).listen(Number(port), hostname);
