import pg from 'pg';

/** The PostgreSQL connection pool, configured by PGHOST, PGUSER and PGPASSWORD. */
export const database = new pg.Pool({ connectionTimeoutMillis: 2000, query_timeout: 5000 });
// An idle connection that fails is replaced on the next query.
database.on('error', ({ message }) => void process.stderr.write(`${message}\n`));
