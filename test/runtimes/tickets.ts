/** examples/tickets: builds its images, and checks the three-tier application on any kind of node. */
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { Test } from '@naru/testkit/tap';
import { eventually } from '@naru/testkit';
import { request } from 'undici';

const example = join(import.meta.dirname, '..', '..', 'examples', 'tickets');
const DEADLINE_MS = 120_000;

/** A stand-in for Docker Hub's postgres image, built from Debian's packages. It takes the same variables. */
const postgres = {
  Dockerfile: `FROM node:24-trixie-slim
RUN apt-get update && apt-get install -y --no-install-recommends passwd
RUN groupadd --gid 999 postgres && useradd --uid 999 --gid 999 --home-dir /var/lib/postgresql postgres
RUN apt-get install -y --no-install-recommends postgresql-17 \\
  && rm -rf /usr/lib/*/libLLVM* /usr/share/doc /usr/share/locale /var/lib/apt/lists /var/cache/apt
ENV PATH=/usr/lib/postgresql/17/bin:/usr/bin:/bin
COPY start.sh /
ENTRYPOINT ["sh", "/start.sh"]
`,
  'start.sh': `set -e
if [ "$(id -u)" = 0 ]; then
  mkdir -p "$PGDATA"
  chown postgres "$PGDATA"
  exec setpriv --reuid=postgres --regid=postgres --clear-groups sh "$0"
fi
if [ ! -e "$PGDATA/PG_VERSION" ]; then
  echo "$POSTGRES_PASSWORD" > /tmp/password
  initdb --auth=scram-sha-256 --pwfile=/tmp/password
  echo 'host all all all scram-sha-256' >> "$PGDATA/pg_hba.conf"
fi
exec postgres -c 'listen_addresses=*' -c unix_socket_directories=/tmp
`,
};

/** Builds the example's images as its manifest says. `type` runs a command, and `flags` are for `docker build`. */
export async function buildImages(
  type: (command: string) => Promise<unknown>,
  options: { readonly dir: string; readonly flags: string },
): Promise<void> {
  const context = join(options.dir, 'postgres');
  await mkdir(context);
  for (const [name, text] of Object.entries(postgres)) await writeFile(join(context, name), text);
  await type(`docker build ${options.flags} --tag postgres:17 ${context}`);
  await type(`docker build ${options.flags} --tag tickets:1 ${example}`);
}

export class Tickets {
  readonly #url: string;
  readonly #kubectl: (args: string) => Promise<string>;
  #sold = 0;

  /** `url` is the frontend's NodePort. */
  constructor(url: string, kubectl: (args: string) => Promise<string>) {
    this.#url = url;
    this.#kubectl = kubectl;
  }

  async #buy(): Promise<void> {
    const { statusCode, body } = await request(`${this.#url}/tickets?passenger=ada`, { method: 'POST' });
    const text = await body.text();
    if (statusCode !== 200) throw new Error(`${statusCode}: ${text}`);
    this.#sold++;
  }

  async start(): Promise<void> {
    await this.#kubectl(`apply -f ${join(example, 'tickets.yaml')}`);
    await this.#kubectl('rollout status statefulset/database --timeout=120s');
    await this.#kubectl('rollout status deployment/web --timeout=120s');
    // Proxies learn of ready pods slightly later than kubectl.
    await eventually(async () => await (await request(`${this.#url}/healthz`)).body.text(), {
      deadlineMs: DEADLINE_MS,
    });
  }

  /** Sells tickets during a rollout of the frontend, and again after the database pod was replaced. */
  async survivesChange(t: Test): Promise<void> {
    const done = new AbortController();
    const selling = (async () => {
      for (; !done.signal.aborted; await delay(10)) await this.#buy();
    })();
    await this.#kubectl('set env deployment/web VERSION=2');
    await this.#kubectl('rollout status deployment/web --timeout=120s');
    done.abort();
    await selling;
    t.ok(this.#sold > 100, `${this.#sold} tickets were sold during the rollout, and no request failed`);
    await this.#kubectl('delete pod database-0');
    await eventually(async () => await this.#buy(), { deadlineMs: DEADLINE_MS });
    await this.hasAll(t, 'after the database was replaced');
  }

  /** Checks that every ticket is stored once and has been boarded. */
  async hasAll(t: Test, when: string): Promise<void> {
    const boarded = await eventually(
      async () => {
        const { statusCode, body } = await request(`${this.#url}/tickets`);
        const text = await body.text();
        if (statusCode !== 200 || / -$/mu.test(text)) throw new Error(text);
        return text.split('\n').filter((line) => line !== '').length;
      },
      { deadlineMs: DEADLINE_MS },
    );
    t.equal(boarded, this.#sold, `all tickets are stored ${when}`);
  }
}
