/** A TLS registry that answers to Docker Hub's name inside a compose network, and serves Debian's nginx as every image. */
import { execFile } from 'node:child_process';
import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { promisify } from 'node:util';
import { imageArchitecture } from '../../packages/naru/src/host/images/built-in-images.ts';
import { imageArchive } from '../../packages/naru/src/host/images/oci-archive.ts';
import { CertificateAuthority } from '../../packages/naru/src/pki/certificate-authority.ts';

const HOST = 'registry-1.docker.io';
const INSTALL = [
  '(apt-get update && apt-get install -y --no-install-recommends nginx) >&2',
  'tar -ch /usr/sbin/nginx $(ldd /usr/sbin/nginx | grep -o "/[^ ]*") /etc/nginx /etc/passwd /etc/group /var/www --hard-dereference',
].join(' && ');

/** Services for a compose file: the registry, and the mount by which the nodes trust its CA. */
export function registryServices(dir: string): Readonly<Record<string, object>> {
  const trusting = { volumes: [`${join(dir, 'ca.crt')}:/usr/local/share/ca-certificates/registry.crt:ro`] };
  return {
    registry: {
      image: 'naru',
      pull_policy: 'never',
      init: true,
      restart: 'unless-stopped',
      attach: false,
      command: ['/small-internet.ts', '0.0.0.0', '/registry/layout', '/registry/tls.crt', '/registry/tls.key'],
      volumes: [`${join(import.meta.dirname, 'small-internet.ts')}:/small-internet.ts:ro`, `${dir}:/registry:ro`],
      networks: { default: { aliases: [HOST] } },
      depends_on: { preflight: { condition: 'service_completed_successfully' } },
    },
    'node-1': trusting,
    'node-2': trusting,
  };
}

/** Writes a certificate for Docker Hub's name to `tls.crt` and `tls.key`, and its CA to `ca.crt`. */
export async function writeHubCertificate(dir: string): Promise<void> {
  const ca = await CertificateAuthority.create('test-registry-ca', Date.now());
  const { cert, key } = await ca.issue({ commonName: HOST, hosts: [HOST], usages: ['server'] }, Date.now());
  for (const [name, text] of Object.entries({ 'ca.crt': ca.pem.cert, 'tls.crt': cert, 'tls.key': key }))
    await writeFile(join(dir, name), text);
}

/** Fills `dir` with the certificates and the image. `type` runs a shell command; `flags` are for `docker run`. */
export async function prepareRegistry(
  type: (command: string) => Promise<unknown>,
  { dir, flags }: { readonly dir: string; readonly flags: string },
): Promise<void> {
  const [tree, layout] = [join(dir, 'tree'), join(dir, 'layout')];
  for (const each of [tree, layout]) await mkdir(each, { recursive: true });
  await writeHubCertificate(dir);
  await type(`docker run --rm ${flags} node:24-trixie-slim sh -c '${INSTALL}' | tar -x -C ${tree}`);
  const entries = await readdir(tree, { recursive: true, withFileTypes: true });
  const paths = entries.filter((each) => each.isFile()).map(({ parentPath, name }) => join(parentPath, name));
  const files = await Promise.all(
    paths.map(async (path) => ({ name: relative(tree, path), data: await readFile(path), mode: 0o755 })),
  );
  const archive = await imageArchive({
    name: 'docker.io/library/nginx:latest',
    architecture: imageArchitecture(),
    config: { Cmd: ['/usr/sbin/nginx', '-g', 'daemon off;'] },
    files: [...files, ...['run', 'var/log/nginx', 'var/lib/nginx'].map((each) => ({ name: `${each}/.keep` }))],
  });
  await writeFile(join(dir, 'image.tar'), archive);
  await type(`tar -xf ${join(dir, 'image.tar')} -C ${layout}`);
}

const NGINX_CONF = `user nobody nogroup;
events {}
http { server { listen 80; return 200 "Welcome to nginx $nginx_version\\n"; } }
`;

/** Like `prepareRegistry`, but without a container engine: writes an OCI layout of this host's `nginx`, for small-internet.ts. */
export async function writeNginxLayout(layout: string, nginx: string): Promise<void> {
  const run = promisify(execFile);
  const libraries = (await run('ldd', [nginx])).stdout.match(/\/\S+/gu) ?? [];
  const programs = await Promise.all(
    [nginx, ...libraries].map(async (path) => ({
      name: path === nginx ? 'usr/sbin/nginx' : path.slice(1),
      data: await readFile(path),
      mode: 0o755,
    })),
  );
  const texts = {
    'etc/nginx/nginx.conf': NGINX_CONF,
    'etc/passwd': 'root:x:0:0::/:\nnobody:x:65534:65534::/:\n',
    'etc/group': 'root:x:0:\nnogroup:x:65534:\n',
  };
  const archive = await imageArchive({
    name: 'docker.io/library/nginx:latest',
    architecture: imageArchitecture(),
    config: { Cmd: ['/usr/sbin/nginx', '-g', 'daemon off;'] },
    files: [
      ...programs,
      ...Object.entries(texts).map(([name, text]) => ({ name, data: Buffer.from(text) })),
      ...['run', 'var/log/nginx', 'var/lib/nginx'].map((each) => ({ name: `${each}/.keep` })),
    ],
  });
  await mkdir(layout, { recursive: true });
  await writeFile(`${layout}.tar`, archive);
  await run('tar', ['-xf', `${layout}.tar`, '-C', layout]);
}
