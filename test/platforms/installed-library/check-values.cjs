/** Checks that all values that a cluster hands to a test belong to the test's realm. `expect` is Jest's or Vitest's. */
exports.checkValues = async ({ startCluster, ClusterError }, expect) => {
  const cluster = await startCluster({ nodes: 0 });
  try {
    const since = new Date(0);
    const metadata = { name: 'one', finalizers: ['example.com/keep'] };
    const manifest = { apiVersion: 'v1', kind: 'ConfigMap', metadata, data: { since } };
    const applied = await cluster.apply(Buffer.from(JSON.stringify(manifest)));
    const expected = JSON.parse(JSON.stringify(applied[0]));
    expect(expected.data).toStrictEqual({ since: since.toISOString() });
    expect(applied).toStrictEqual([expected]);
    expect(applied).toBeInstanceOf(Array);
    await cluster.restore(await cluster.snapshot());
    expect(await cluster.apply(manifest)).toStrictEqual([expected]);
    expect(await cluster.get('ConfigMap/one')).toStrictEqual(expected);
    expect(await cluster.list('ConfigMap', { fieldSelector: 'metadata.name=one' })).toStrictEqual([expected]);
    const seen = [];
    expect(await cluster.waitFor('ConfigMap/one', (object) => seen.push(object))).toStrictEqual(expected);
    expect(seen).toStrictEqual([expected]);
    const text = expect.any(String);
    expect(await cluster.webhookCertificate()).toStrictEqual({ cert: text, key: text, caBundle: text });

    await expect(cluster.get('ConfigMap/two')).rejects.toThrow(ClusterError);
    const missing = await cluster.get('ConfigMap/two').catch((error) => error);
    expect(missing).toBeInstanceOf(Error);
    expect(missing.status.details).toStrictEqual({ kind: 'configmaps', name: 'two' });

    const before = cluster.clock.now();
    await cluster.advance('1h');
    expect(cluster.clock.now() - before).toBeGreaterThanOrEqual(3_600_000);
    await cluster.attach({ idle: () => Promise.reject(new Error('busy')) });
    const { cause } = await cluster.settle().catch((error) => error);
    expect(cause).toBeInstanceOf(Error);
    expect(cause.message).toBe('busy');
  } finally {
    await cluster.stop();
  }
};
