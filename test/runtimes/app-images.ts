/**
 * Stand-ins for Docker Hub images, built from Debian's packages. They take the same variables and keep their data in the same directories.
 * The applications share one layer, and each has its own entrypoint.
 */
import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { mkdir, rename, rm, stat, symlink, writeFile } from 'node:fs/promises';
import { delimiter, join } from 'node:path';
import { promisify } from 'node:util';
import { imageArchitecture } from '../../packages/naru/src/host/images/built-in-images.ts';
import { debianMirror, ensureCached, ensureDocker, unpackDebian } from '../../scripts/programs.ts';
import { runBuild } from '../containers/image-build.ts';
import { quote } from '../e2e/shell-session.ts';

const run = promisify(execFile);
const DEBIAN = 'trixie';
const packages = 'wordpress,libapache2-mod-php,php-mysql,mariadb-server-core,mariadb-client-core,rabbitmq-server';
/** Unused files that make up a third of the size: most of the database's programs, and installation files. */
const clients = 'binlog check conv dump import plugin show slap tzinfo* upgrade waitpid'
  .split(' ')
  .map((each) => `bin/mariadb-${each}`);
const slim = 'cd "$1" && rm -rf usr/lib/python3* usr/lib/*/perl usr/share/perl usr/share/fonts var/lib/dpkg/info';

const wpConfig = `<?php
foreach (['HOST', 'NAME', 'USER', 'PASSWORD'] as $each) define("DB_$each", getenv("WORDPRESS_DB_$each"));
define('DB_CHARSET', 'utf8mb4');
define('DB_COLLATE', '');
define('DISABLE_WP_CRON', true);
define('WP_HTTP_BLOCK_EXTERNAL', true);
$https = ($_SERVER['HTTP_X_FORWARDED_PROTO'] ?? '') === 'https';
if ($https) $_SERVER['HTTPS'] = 'on';
foreach (['WP_HOME', 'WP_SITEURL'] as $each) define($each, ($https ? 'https://' : 'http://') . $_SERVER['HTTP_HOST']);
$table_prefix = 'wp_';
defined('ABSPATH') || define('ABSPATH', __DIR__ . '/');
require_once ABSPATH . 'wp-settings.php';
`;

/** The entrypoint of each image. It starts as root in a directory that may be empty, and completes an interrupted initialization. */
const starts: Readonly<Record<string, string>> = {
  'wordpress:6-apache': `cd /var/www/html
if [ ! -e wp-config.php ]; then
  cp -rL /usr/share/wordpress/. .
  chown -R www-data:www-data .
  cp /start/wp-config.php new.php
  mv new.php wp-config.php
fi
. /etc/apache2/envvars
mkdir -p "$APACHE_RUN_DIR"
exec apache2 -D FOREGROUND
`,
  'mysql:8.4': `cd /var/lib/mysql
if [ ! -e data ]; then
  rm -rf new
  mariadb-install-db --user=root --datadir=$PWD/new --auth-root-authentication-method=normal --skip-test-db
  mv new data
fi
cat > /tmp/init.sql << END
CREATE DATABASE IF NOT EXISTS $MYSQL_DATABASE;
CREATE USER IF NOT EXISTS root@'%' IDENTIFIED BY '$MYSQL_ROOT_PASSWORD';
GRANT ALL ON *.* TO root@'%';
END
mkdir -p /run/mysqld
ln -sf mariadb-admin /usr/bin/mysqladmin
exec mariadbd --user=root --datadir=$PWD/data --init-file=/tmp/init.sql --bind-address=0.0.0.0
`,
  'rabbitmq:4-management': `chown rabbitmq /var/lib/rabbitmq
export HOME=/var/lib/rabbitmq RABBITMQ_LOGS=- RUNNING_UNDER_SYSTEMD=true
cd
exec setpriv --reuid=rabbitmq --regid=rabbitmq --clear-groups rabbitmq-server
`,
};

async function digestOf(file: string): Promise<string> {
  const hash = createHash('sha256');
  for await (const chunk of createReadStream(file)) hash.update(chunk as Buffer);
  return hash.digest('hex');
}

/** Writes the images to `dir` as an OCI archive for `naru load`. @returns undefined if this machine cannot build them */
export async function writeAppImages(dir: string): Promise<string | undefined> {
  const programs = await ensureDocker();
  if (programs === undefined) return undefined;
  const [extra, base] = [join(dir, 'extra'), join(dir, 'base.tar')];
  await mkdir(join(extra, 'start'), { recursive: true });
  await writeFile(join(extra, 'start', 'wp-config.php'), wpConfig);
  for (const [i, start] of Object.values(starts).entries())
    await writeFile(join(extra, 'start', String(i)), `set -e\n${start}`);
  const unneeded = ['share/doc/*', 'share/man/*', 'share/locale/*', ...clients].map(
    (each) => `--dpkgopt=path-exclude=/usr/${each}`,
  );
  const flags = ['--verbose', '--mode=root', '--variant=apt', '--dpkgopt=force-unsafe-io', ...unneeded];
  const content = [`--include=${packages}`, `--customize-hook=${slim}`, `--customize-hook=sync-in ${extra} /`];
  const command = [...flags, ...content, DEBIAN, base, await debianMirror()].map(quote).join(' ');
  await runBuild(`mmdebstrap ${command}`, {
    env: {
      ...process.env,
      PATH: [join(programs, 'usr', 'bin'), join(programs, 'usr', 'sbin'), process.env['PATH']].join(delimiter),
      TMPDIR: dir,
    },
  });
  const Env = ['PATH=/usr/lib/rabbitmq/bin:/usr/sbin:/usr/bin:/sbin:/bin'];
  const configs = Object.keys(starts).map((name, i) => [name, { Env, Entrypoint: ['sh', `/start/${i}`] }] as const);
  return await archiveOf(base, dir, Object.fromEntries(configs));
}

export const POSTGRES_IMAGE = 'naru.test/postgres:17';
export const POSTGRES_PROGRAMS = '/usr/lib/postgresql/17/bin';

/**
 * An image with PostgreSQL's programs and a shell, whose user is `postgres`. It has no entrypoint, and is kept in the cache.
 * @returns its OCI archive, and its root file system @throws Error if it is unavailable
 */
export async function ensurePostgresImage(): Promise<{ readonly archive: string; readonly root: string }> {
  const dir = await ensureCached(`${DEBIAN}-postgres-17`, async (to) => {
    process.stderr.write('fetching PostgreSQL for the tests…\n');
    const [root, base] = [join(to, 'root'), join(to, 'base.tar')];
    await unpackDebian(['postgresql-17', 'busybox-static'], root, DEBIAN, imageArchitecture());
    const unused = 'usr/lib/*/libLLVM* usr/lib/*/libz3* usr/lib/*/perl* usr/share/doc usr/share/i18n usr/share/locale';
    await run('sh', ['-ec', `rm -rf ${unused} usr/share/man usr/share/perl*; mkdir -m 1777 tmp`], { cwd: root });
    for (const each of ['bin', 'lib', 'lib64']) await symlink(`usr/${each}`, join(root, each));
    await run('chroot', [root, '/usr/bin/busybox', '--install', '-s', '/usr/bin']);
    await writeFile(join(root, 'etc', 'passwd'), 'root:x:0:0::/:/bin/sh\npostgres:x:999:999::/tmp:/bin/sh\n');
    await run('tar', ['-cf', base, '-C', root, '.']);
    await archiveOf(base, to, { [POSTGRES_IMAGE]: { Env: [`PATH=${POSTGRES_PROGRAMS}:/usr/bin`], User: '999:999' } });
    await rm(join(to, 'layout'), { recursive: true });
  });
  if (dir === undefined) throw new Error("Debian 13's PostgreSQL is unavailable");
  return { archive: join(dir, 'images.tar'), root: join(dir, 'root') };
}

/** Images of one layer. @param configs the OCI configuration of each, by name */
async function archiveOf(base: string, dir: string, configs: Readonly<Record<string, object>>): Promise<string> {
  const layout = join(dir, 'layout');
  const blobs = join(layout, 'blobs', 'sha256');
  await mkdir(blobs, { recursive: true });
  const type = (what: string): string => `application/vnd.oci.image.${what}`;
  const [digest, { size }] = [await digestOf(base), await stat(base)];
  await rename(base, join(blobs, digest));
  const layer = { mediaType: type('layer.v1.tar'), digest: `sha256:${digest}`, size };
  const blob = async (mediaType: string, value: object): Promise<object> => {
    const text = JSON.stringify(value);
    const id = createHash('sha256').update(text).digest('hex');
    await writeFile(join(blobs, id), text);
    return { mediaType, digest: `sha256:${id}`, size: text.length };
  };
  const platform = { architecture: imageArchitecture(), os: 'linux' };
  const manifests: object[] = [];
  for (const [name, settings] of Object.entries(configs)) {
    const config = await blob(type('config.v1+json'), {
      ...platform,
      config: settings,
      rootfs: { type: 'layers', diff_ids: [layer.digest] },
    });
    const mediaType = type('manifest.v1+json');
    const manifest = await blob(mediaType, { schemaVersion: 2, mediaType, config, layers: [layer] });
    manifests.push({ ...manifest, annotations: { 'io.containerd.image.name': name }, platform });
  }
  await writeFile(join(layout, 'index.json'), JSON.stringify({ schemaVersion: 2, manifests }));
  await writeFile(join(layout, 'oci-layout'), JSON.stringify({ imageLayoutVersion: '1.0.0' }));
  const archive = join(dir, 'images.tar');
  await run('tar', ['-cf', archive, '-C', layout, '.']);
  return archive;
}
