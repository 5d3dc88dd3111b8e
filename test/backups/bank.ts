/** A PostgreSQL database of accounts, and the clients that transfer money between them. */
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { setTimeout as delay } from 'node:timers/promises';
import type { Machines } from '../containers/machines.ts';
import { POSTGRES_IMAGE, POSTGRES_PROGRAMS } from '../runtimes/app-images.ts';

const ACCOUNTS = 50_000;
const OPENING_BALANCE = 1000;
const NODE_PORT = 30_432;
const CLIENTS = 4;
/** Leaves most of the CPU to the cluster. */
const THINK_MS = 10;

/** Small buffers and frequent checkpoints keep the data files changing, so that a copy of the running database is torn. */
const start = `if [ ! -e $PGDATA ]; then
  rm -rf /data/new
  initdb --data-checksums --auth=trust --locale=C --wal-segsize=1 --no-sync /data/new
  echo 'host all all all trust' >> /data/new/pg_hba.conf
  mv /data/new $PGDATA
fi
exec postgres -k /tmp -h '*' -c shared_buffers=1MB -c min_wal_size=2MB -c max_wal_size=4MB -c checkpoint_warning=0`;

/** One failure restarts the container, or makes it unready. */
const strictProbe = {
  exec: { command: ['pg_isready', '--timeout=0'] },
  periodSeconds: 1,
  timeoutSeconds: 1,
  failureThreshold: 1,
};
const labels = { app: 'bank' };
const metadata = { name: 'bank' };
const pod = {
  containers: [
    {
      name: 'postgres',
      image: POSTGRES_IMAGE,
      imagePullPolicy: 'Never',
      command: ['sh', '-ec', start],
      env: Object.entries({ PGDATA: '/data/pg', PGHOST: '/tmp' }).map(([name, value]) => ({ name, value })),
      lifecycle: { preStop: { exec: { command: ['pg_ctl', 'stop', '--mode=fast', '--no-wait'] } } },
      startupProbe: { ...strictProbe, failureThreshold: 120 },
      livenessProbe: strictProbe,
      readinessProbe: strictProbe,
      volumeMounts: [{ name: 'data', mountPath: '/data' }],
    },
  ],
  volumes: [{ name: 'data', persistentVolumeClaim: { claimName: 'bank' } }],
};

/** A claim, a StatefulSet and a Service, each named `bank`. */
export const bankObjects: readonly object[] = [
  {
    apiVersion: 'v1',
    kind: 'PersistentVolumeClaim',
    metadata,
    spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } },
  },
  {
    apiVersion: 'apps/v1',
    kind: 'StatefulSet',
    metadata,
    spec: { selector: { matchLabels: labels }, template: { metadata: { labels }, spec: pod } },
  },
  {
    apiVersion: 'v1',
    kind: 'Service',
    metadata,
    spec: { type: 'NodePort', selector: labels, ports: [{ port: 5432, nodePort: NODE_PORT }] },
  },
];

export const SCHEMA = `
CREATE EXTENSION amcheck;
CREATE TABLE accounts (id int PRIMARY KEY, balance int NOT NULL, owner text NOT NULL);
INSERT INTO accounts SELECT id, ${OPENING_BALANCE}, md5(id::text) FROM generate_series(1, ${ACCOUNTS}) id;
CREATE INDEX ON accounts (balance);
CREATE TABLE transfers (client int, number int, payer int, payee int, amount int, PRIMARY KEY (client, number));
CREATE PROCEDURE transfer(client int, number int) LANGUAGE plpgsql AS $$
DECLARE
  -- Each client has its own accounts, so that transfers never deadlock.
  payer int := 1 + client + ${CLIENTS} * floor(random() * ${ACCOUNTS / CLIENTS});
  payee int := 1 + client + ${CLIENTS} * floor(random() * ${ACCOUNTS / CLIENTS});
  amount int := 1 + floor(random() * 100);
BEGIN
  UPDATE accounts SET balance = balance - amount WHERE id = payer;
  UPDATE accounts SET balance = balance + amount WHERE id = payee;
  INSERT INTO transfers VALUES (client, number, payer, payee, amount);
END $$;`;

/** Returns an `Audit` as JSON. */
export const AUDIT = `
WITH entries AS (SELECT payer AS id, -amount AS amount FROM transfers UNION ALL SELECT payee, amount FROM transfers),
  changes AS (SELECT id, sum(amount) AS amount FROM entries GROUP BY id),
  clients AS (SELECT client, count(*), max(number) FROM transfers GROUP BY client)
SELECT json_build_object(
  'books', json_build_object(
    'accounts', count(*),
    'total', sum(balance),
    'wrongBalances', count(*) FILTER (WHERE balance <> ${OPENING_BALANCE} + coalesce(amount, 0)),
    'missingTransfers', (SELECT coalesce(sum(max - count), 0) FROM clients)),
  'transfers', (SELECT coalesce(json_agg(count ORDER BY client), '[]') FROM clients))
FROM accounts LEFT JOIN changes USING (id)`;

/** The invariant: no money is lost or created, each balance follows from the transfers, and their numbers have no gaps. */
export const BALANCED_BOOKS = {
  accounts: ACCOUNTS,
  total: ACCOUNTS * OPENING_BALANCE,
  wrongBalances: 0,
  missingTransfers: 0,
};

export interface Audit {
  readonly books: typeof BALANCED_BOOKS;
  /** The number of each client's transfers. */
  readonly transfers: readonly number[];
}

interface ClientOptions {
  /** The machine that the clients run on. */
  readonly machine: string;
  /** The machine whose NodePort they connect to. */
  readonly node: string;
  /** The image's root file system, for its psql. */
  readonly root: string;
}

/** Clients that each commit one numbered transfer after another, on one connection, until that ends. */
export class BankClients {
  /** The longest time that a client has waited for a commit. */
  longestWaitMs = 0;
  /** For each client, the times at which its transfers were acknowledged. */
  readonly #ledgers: readonly number[][] = Array.from({ length: CLIENTS }, () => []);
  #connected = CLIENTS;

  constructor(machines: Machines, options: ClientOptions) {
    for (const [client, ledger] of this.#ledgers.entries()) void this.#transfer(machines, options, client, ledger);
  }

  async #transfer(
    machines: Machines,
    { machine, node, root }: ClientOptions,
    client: number,
    ledger: number[],
  ): Promise<void> {
    const url = `postgresql://postgres@${machines.addressOf(node)}:${NODE_PORT}`;
    const psql = ['env', 'LC_ALL=C', 'chroot', root, `${POSTGRES_PROGRAMS}/psql`, '--set=ON_ERROR_STOP=1', url];
    const child = machines.spawn(machine, ...psql);
    const closed = once(child, 'close');
    child.stdin.on('error', () => undefined);
    const replies = createInterface(child.stdout)[Symbol.asyncIterator]();
    for (;;) {
      const sentMs = Date.now();
      child.stdin.write(`CALL transfer(${client}, ${ledger.length + 1});\n`);
      if ((await replies.next()).value !== 'CALL') break;
      ledger.push(Date.now());
      if (ledger.length > 1) this.longestWaitMs = Math.max(this.longestWaitMs, Date.now() - sentMs);
      await delay(THINK_MS);
    }
    this.#connected--;
    child.stdin.end();
    await closed;
  }

  get areConnected(): boolean {
    return this.#connected === CLIENTS;
  }

  /** The number of each client's transfers that were acknowledged before a time. */
  acknowledgedBefore(timeMs: number): readonly number[] {
    return this.#ledgers.map((ledger) => ledger.filter((each) => each < timeMs).length);
  }
}
